"""The commands of `wattloom market` that look: what the service did, and what homes pay."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from identity.parsing import describe
from market.agents.household import Household
from market.billing.key import BillingError
from market.local_time import day_start_s, local_time
from market.service.agenda import Duty
from market.service.town import Town
from market.store.records import HomeTrades
from market.tariffs.kept import Origin, Stage
from market.tariffs.tariff import TariffError
from market.units import NANO, WH_PER_KWH
from wattloom import DAY_S
from wattloom.terminal import AsJson, fail, show_facts, show_table

if TYPE_CHECKING:
    from market.service.records import Records
    from market.store.views import Views

Folder = Annotated[Path, typer.Argument(help="Folder of the market, such as town.")]

ENTRIES = 12
"""Entries of the journal that `status` shows."""

FILES, SENTENCES = 10, 4
"""Meter files whose notes `status` shows, and sentences of each."""

SPOT_DAYS = 31
"""Newest days whose spot prices `status` looks at."""

PATIENCE_S = 3.0
"""So long `status` waits for a network."""


def status(folder: Folder, as_json: AsJson = False) -> None:
    """Show the state of the market, and the last entries of its journal.

    The exit code is 1 while a duty fails, or if one of the last two days has failed until it was too late.
    """
    from market.service.readings import file_notes
    from market.service.views import open_views  # loads SQLAlchemy, as the records do
    from market.store.views import Views

    town = Town(folder)
    records, database = town.records(), open_views(town)
    standing, entries = Views(database).standing(), records.journal(ENTRIES, without=Duty.SLOT)
    newest, (notes, noted) = records.last_entry(), file_notes(town, FILES)
    failing = _failing(town, records)
    facts: dict[str, Any] = {
        "organisation": town.settings.organisation,
        "service": "runs" if town.is_served() else f"stopped; start it: wattloom market serve {folder}",
        "network": _network(town),
        "homes": len(records.households()),
        "tariff": _tariff(town),
        "spot_prices": _spot_prices(town),
        "settlement": None if standing is None else _settlement(town, Views(database), standing.time_s),
        "customers": _customers(town, records.households()),
        "keys_end": describe(town.member("utility").chain[-1]).not_after[:10],
        "last_slot": None if newest is None else _moment(town, newest.at_s),
        "genesis_hash": _genesis_hash(town),
        "ledger_height": None if standing is None else standing.height,
        "journal": [
            {
                "due": _moment(town, each.at_s),
                "duty": each.duty.name.lower(),
                "outcome": each.outcome,
                "note": each.note,
            }
            for each in entries
        ],
        "failing": failing,
        "meter_files_with_notes": noted,
        "meter_files": [
            {"note": str(each.path), "refused": each.is_refused, "sentences": each.sentences}
            for each in notes
        ],
    }
    records.close()
    database.close()
    if as_json:
        show_facts(facts, as_json=True)
        raise typer.Exit(1 if failing else 0)
    journal = facts.pop("journal")
    del facts["meter_files"], facts["meter_files_with_notes"], facts["failing"]
    show_facts({name: value for name, value in facts.items() if value is not None}, as_json=False)
    if journal:
        show_table(("due", "duty", "outcome", "note"), [tuple(entry.values()) for entry in journal])
    for each in notes:
        typer.echo(
            _printable(f"{each.path.with_suffix('')} {'is refused' if each.is_refused else 'has notes'}:")
        )
        for sentence in each.sentences[:SENTENCES]:
            typer.echo(f"  {_printable(sentence)}")
        if len(each.sentences) > SENTENCES:
            typer.echo(_printable(f"  and {len(each.sentences) - SENTENCES} more in {each.path}"))
    if notes:
        more = f"{noted - len(notes)} more files have notes. " if noted > len(notes) else ""
        typer.echo(f"{more}To clear a note, delete the .txt file beside its meter file.")
    for duty in failing:
        times = (
            f"at {duty['first']}" if duty["times"] == 1 else f"{duty['times']} times from {duty['first']} on"
        )
        typer.echo(_printable(f"FAILS: {duty['duty']}, {times}: {duty['reason']}"))
    raise typer.Exit(1 if failing else 0)


def _failing(town: Town, records: "Records") -> list[dict[str, Any]]:
    """Return each duty that is tried again, or that failed for good within two days, with its last reason."""
    from market.service.run import SKIPPED, WAITS  # loads the service

    newest, zone = records.last_entry(), town.settings.zone
    since_s, awaited = 0 if newest is None else newest.at_s - 2 * DAY_S, town.spot_prices.waiting_days()
    skipped = (each for each in records.entries("skipped") if each.at_s >= since_s)
    failed = [each for each in skipped if f"skipped: {each.note}" != SKIPPED]  # not those of a stop
    failed += [
        each
        for each in records.entries(WAITS)
        if each.duty is not Duty.SESSION or local_time(each.subject_s, zone).date() not in awaited
    ]
    by_duty = {duty: sorted(each for each in failed if each.duty is duty) for duty in Duty}
    return [
        {
            "duty": duty.name.lower(),
            "times": len(own),
            "first": _moment(town, own[0].at_s),
            "reason": own[-1].note,
        }
        for duty, own in by_duty.items()
        if own
    ]


def _genesis_hash(town: Town) -> str | None:
    """Return the hash with which proofs of bills are checked; of a network, once the service has run."""
    from market.service.proofs import read_lineage  # loads the billing
    from network.proofs import public_genesis

    if not town.settings.ledger.gateways:
        return public_genesis(town.ledger().genesis()).hash.hex()
    lineage = read_lineage(town)
    return None if lineage is None else lineage.genesis_hash.hex()


def _printable(text: str) -> str:
    """Return a text of a stranger's file without the signs that steer a terminal."""
    return "".join(each if each.isprintable() else "?" for each in text)


def _settlement(town: Town, views: "Views", now_s: int) -> str | None:
    """Say how today and the open days are settled; None before the first is open."""
    from market.service.opening import AHEAD  # loads the service
    from market.service.settlement_mode import describe_days

    today = local_time(now_s, town.settings.zone).date()
    days = (today + timedelta(days=ahead) for ahead in range(AHEAD + 1))
    periods = {day: views.period(town.settings.slots_of(day).start) for day in days}
    return "; ".join(describe_days(town.settings.trading, periods)) or None


def _tariff(town: Town) -> str:
    """Say from when the newest tariff holds and when prices end, or what is wrong with it."""
    try:
        town.tariff()  # reads each copy
        stated = town.stated_tariff()
        kept = town.tariffs.newest() or stated
    except TariffError as error:
        return f"cannot be used: {error}"
    since = max(town.tariffs.first_days(), default=stated.valid_from)
    told = f"{kept.name} from {since}" + ("" if stated == kept else f"; a change waits: {stated.name}")
    last = kept.valid_until if kept.end < stated.first else stated.valid_until
    return told if last is None else f"{told}; without new prices the market closes after {last}"


def _customers(town: Town, homes: Sequence[Household]) -> str | None:
    """Say what is wrong with the file of customers long before invoices are due; None if there is none."""
    from market.billing.customers import read_customers  # loads the tables of banks
    from market.service.invoices import CUSTOMERS

    if not (town.path / CUSTOMERS).is_file():
        return None
    try:
        known = read_customers(town.path / CUSTOMERS).homes
    except BillingError as error:
        return f"cannot be used: {error}"
    lacking = [each.home for each in homes if each.home not in known]
    named = ", ".join(lacking[:5]) + (f" and {len(lacking) - 5} more" if lacking[5:] else "")
    return f"{len(known)} in {CUSTOMERS}" + (f"; add {named}, or they get no invoice" if lacking else "")


def _spot_prices(town: Town) -> str | None:
    """Say up to which day spot prices are final, and which days went by the rule for missing ones."""
    kept = town.spot_prices
    days = kept.days(Stage.FINAL)[-SPOT_DAYS:]
    if not days:
        return "none are set yet; each day's come the day before" if kept.waiting_days() else None
    try:
        origins = {day: found.origin for day in days if (found := kept.read(day))}
    except TariffError as error:
        return f"cannot be used: {error}"
    replaced = [f"{day} ({origin})" for day, origin in origins.items() if origin is not Origin.EXCHANGE]
    return f"set up to {days[-1]}" + (f"; not the exchange's on {', '.join(replaced)}" if replaced else "")


def _network(town: Town) -> str | None:
    """Ask the network of a town where it stands, and whether it is a test; None for a ledger of its own."""
    from identity.credentials import load_roots
    from network.client import Client, ClientError

    settings = town.settings.ledger
    if not settings.gateways:
        return None
    roots = load_roots(town.path / settings.gateway_ca)
    try:
        with Client(settings.gateways, ca_certificate=roots, patience_s=PATIENCE_S) as client:
            found = client.describe()
    except ClientError:
        return "no gateway answers"
    return f"{found.chain_id}, {found.market_clock.mark}" if found.market_clock else found.chain_id


def bills(
    folder: Folder,
    month: Annotated[
        datetime | None,
        typer.Option(
            formats=["%Y-%m"],
            metavar="YYYY-MM",
            help="Month to show, such as 2026-03. Default: the month of the ledger's newest block.",
        ),
    ] = None,
    home: Annotated[
        str | None,
        typer.Option(help="Name of one home to show day by day, such as home0001. Default: all homes."),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show what homes pay for a month's energy.

    Amounts are without VAT, fixed charges and peak charges. A negative amount is paid to the home.
    """
    from market.service.views import open_views  # as above
    from market.store.views import Views

    town = Town(folder)
    database = open_views(town)
    views, zone = Views(database), town.settings.zone
    known = {each.party_id.partition(".")[2]: each.party_id for each in views.homes()}
    if home is not None and home not in known:
        fail(f"--home {home}: is not on the ledger; it has {', '.join(known) or 'no homes yet'}")
    standing = views.standing()
    if standing is None or not known:
        fail(f"{folder}: has no bills yet; they come the morning after the first whole day")
    chosen = local_time(standing.time_s, zone) if month is None else month
    first = chosen.date().replace(day=1)
    end = (first + timedelta(days=31)).replace(day=1)
    lines: dict[str, _Line] = {}
    for name, party_id in known.items():
        if home not in (None, name):
            continue
        for bill in views.bills(party_id, day_start_s(first, zone), day_start_s(end, zone)):
            day = f"{local_time(bill.slot_start_s, zone):%Y-%m-%d}"
            trades = views.trades(party_id, range(bill.slot_start_s, bill.end_s, town.settings.slot_s))
            line = lines.setdefault(name if home is None else day, _Line())
            line.add(trades, bill.amount_nano)
    database.close()
    if not lines:
        fail(f"{first:%Y-%m}: has no bills; name another month with --month")
    named = "home" if home is None else "day"
    if as_json:
        typer.echo(json.dumps([{named: name} | asdict(line) for name, line in lines.items()], indent=2))
        return
    typer.echo(f"{first:%Y-%m}, without VAT, fixed charges and peak charges")
    show_table(
        (named, "days", "traded, kWh", "for trades", "for the rest", "together"),
        [(name, *line.cells()) for name, line in lines.items()],
    )


@dataclass(slots=True)
class _Line:
    """What a home pays on some days; energy is positive if bought."""

    days: int = 0
    traded_wh: int = 0
    trades_nano: int = 0
    rest_nano: int = 0

    def add(self, trades: HomeTrades, rest_nano: int) -> None:
        """Add a day."""
        self.days += 1
        self.rest_nano += rest_nano
        for each in (trades.session, trades.orders):
            self.traded_wh += sum(each.energy_wh)
            self.trades_nano += sum(each.paid_nano)

    def cells(self) -> tuple[object, ...]:
        """Return it as it stands in the table."""
        money = (self.trades_nano, self.rest_nano, self.trades_nano + self.rest_nano)
        return self.days, f"{self.traded_wh / WH_PER_KWH:.1f}", *(f"{nano / NANO:.2f}" for nano in money)


def _moment(town: Town, at_s: int) -> str:
    return f"{local_time(at_s, town.settings.zone):%Y-%m-%d %H:%M}"
