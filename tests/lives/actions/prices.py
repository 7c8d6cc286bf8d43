"""A clerk changes prices: in the price sheet, for one home, or in a customer list."""

import csv
import io
from datetime import date

from tests.lives.actions import action, all_homes
from tests.lives.model.prices import FIRST_MAIN_TARIFF, NAMED_TARIFFS, STANDING_CENTS_PER_MONTH, VAT, Prices
from tests.lives.outcomes import only_if

COLUMNS = {"tariff": "tariff", "feed_in": "feed_in_cents_per_kwh", "shares": "shares"}

CHANGES = (
    *({"tariff": name} for name in ("", *NAMED_TARIFFS, *NAMED_TARIFFS)),
    *({"feed_in": cents} for cents in ("", "9", "12.5", "20", "28.74")),
    *({"shares": word} for word in ("", "no", "yes")),
    {"tariff": "Green", "feed_in": "9"},
    {"feed_in": "20", "shares": "yes"},
)

TYPED_DAYS = (None, None, None, None, None, -30, -12, -4, 0, 3, 10, 40)

PLACE_COLUMNS = ("meter", "since", "until")


def price_sheet(main, valid_from):
    def lines(prices):
        energy = f"{{name: Energy, part: energy, energy_from: utility, cents_per_kwh: {prices.supply}}}"
        fee = f"{{name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: {prices.fee}}}"
        return f"charges: [{energy}, {fee}]", f"feed_in: [{{cents_per_kwh: {prices.feed_in}}}]"

    rows = [
        "name: Smalltown",
        "source: made up",
        "currency: EUR",
        "time_zone: Europe/Vienna",
        f"valid_from: {valid_from}",
        f"vat_percent: {100 * VAT:.0f}",
        *lines(main),
        f"fixed: [{{name: Metering, per_month: {STANDING_CENTS_PER_MONTH / 100}}}]",
        "tariffs:",
        *(f"  - {{name: {name}, {', '.join(lines(prices))}}}" for name, prices in NAMED_TARIFFS.items()),
    ]
    return "\n".join(rows) + "\n"


@action(2, writes=6, supply=(28, 29.5, 32), feed_in=(5, 6, 7), day=(1, 5, 9, 15))
def change_price_sheet(life, supply, feed_in, day):
    prices = Prices(supply, FIRST_MAIN_TARIFF.fee, feed_in)
    life.clerk.write("change-tariff", life.save("new.yaml", price_sheet(prices, life.day(day))), "--write")
    life.street.change_main_tariff(prices, life.day(day), life.today)


@action(1, home=all_homes, where=("price sheet", "home"))
def lose_decimal_mark(life, home, where):
    """Type 1234 for 12.34 cents, or 823 for 8.23."""
    if where == "price sheet":
        sheet = price_sheet(FIRST_MAIN_TARIFF._replace(supply=1234), life.day(9))
        life.clerk.write_in_vain("change-tariff", life.save("new.yaml", sheet), "--write")
    else:
        life.clerk.write_in_vain("customer", home, "--set=feed_in_cents_per_kwh=823", "--write")


@action(6, writes=4, home=all_homes, cells=CHANGES, day=TYPED_DAYS, way=("command", "list", "export"))
def change_prices(life, home, cells, day=None, way="command"):
    """Change a home's prices by the command, in a list of only these columns, or in a fresh export."""
    histories = life.street.homes[home].cells
    only_if(any(histories[name].newest != cell for name, cell in cells.items()))
    typed = {COLUMNS[name]: cell for name, cell in cells.items()}
    if day is not None:
        typed["tariff_since"] = str(life.day(day))
    first = _first_day(life, home) if day is None else life.day(day)
    if way == "command":
        life.clerk.write(
            "customer", home, *(f"--set={column}={cell}" for column, cell in typed.items()), "--write"
        )
    elif way == "list":
        import_rows(life, [{"home": home} | typed])
    else:
        import_rows(life, [row | typed if row["home"] == home else row for row in _export(life)])
    _note_cells(life, home, cells, first)


def _first_day(life, home):
    """Return the day from which a change applies if the clerk has typed none."""
    return life.day(1) if life.market.has_daily_bill(home) else date.min


def _note_cells(life, home, cells, first):
    for name, cell in cells.items():
        history = life.street.homes[home].cells[name]
        if cell != history.newest:
            history.change(first, cell)
    life.awaits_morning = True


def _export(life):
    file = life.files / f"export-{len(life.story)}.csv"
    life.clerk.read("export-homes", file)
    return list(csv.DictReader(io.StringIO(file.read_text(encoding="utf-8-sig"))))


def import_rows(life, rows):
    text = io.StringIO()
    writer = csv.DictWriter(text, list({column: "" for row in rows for column in row}), delimiter=";")
    writer.writeheader()
    writer.writerows(rows)
    life.clerk.write("import-homes", life.save("homes.csv", text.getvalue()), "--write")


@action(2)
def export_list(life):
    life.exported_lists.append(_export(life))


@action(
    3,
    writes=4,
    number=lambda life: range(len(life.exported_lists)),
    without=(None, None, "tariff", "feed_in_cents_per_kwh", "shares", "tariff_since"),
)
def import_old_list(life, number, without=None):
    """Import an earlier export, perhaps without one column. It takes back later changes, from tomorrow on."""
    only_if(number < len(life.exported_lists))
    present = {row["home"]: row for row in _export(life)}
    rows = [row for row in life.exported_lists[number] if row["home"] in all_homes(life)]
    dropped = {without}
    if any(row[column] != present[row["home"]][column] for row in rows for column in PLACE_COLUMNS):
        dropped.update(PLACE_COLUMNS)  # a list cannot undo a move or a change of meters
    rows = [{column: cell for column, cell in row.items() if column not in dropped} for row in rows]
    first_days = {row["home"]: _first_day(life, row["home"]) for row in rows}
    import_rows(life, rows)
    for row in rows:
        cells = {name: row[column] for name, column in COLUMNS.items() if column in row}
        _note_cells(life, row["home"], cells, first_days[row["home"]])
        life.street.homes[row["home"]].iban = row["iban"]
