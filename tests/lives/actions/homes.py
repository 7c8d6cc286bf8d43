"""Tenants move in and out, and change their details."""

from datetime import date

from tests.lives.actions import action, all_homes
from tests.lives.actions.prices import import_rows
from tests.lives.model.prices import History
from tests.lives.model.street import DAY, Home
from tests.lives.model.world import FIRST_DAY
from tests.lives.outcomes import only_if

MAX_HOMES = 8


def new_home(life, name, flat, first, *, has_mandate):
    """Return a home that neither the market nor the model has yet."""
    return Home(name, flat, first, life.bank.open_account(name), has_mandate)


def details_of(home):
    """Return the cells that describe a home's customer."""
    return {
        "name": f"{home.name.title()} Example",
        "address": f"{home.flat.title()} Lane 1, 1010 Smalltown",
        "iban": home.iban,
        "mandate_reference": f"M-{home.name}" if home.has_mandate else "",
        "mandate_signed_on": "2025-12-01" if home.has_mandate else "",
    }


def add_homes(life, homes):
    """Import homes whose flats are new to the market."""
    places = [{"home": home.name, "meter": home.flat.upper(), "since": home.first} for home in homes]
    import_rows(life, [place | details_of(home) for place, home in zip(places, homes, strict=True)])
    for home in homes:
        life.street.homes[home.name] = home
        life.street.meters[home.flat] = History(changes={home.first: home.flat.upper()})
    life.awaits_morning = True


def _next_name(life, flat):
    return f"{flat}{len(life.bank.owners)}"


@action(2, when=lambda life: "barn" not in life.street.meters, writes=10, day=(3, 1, 0, -2, -10))
def add_flat(life, day):
    first = max(life.day(day), FIRST_DAY)
    add_homes(life, [new_home(life, _next_name(life, "barn"), "barn", first, has_mandate=True)])


@action(
    4,
    writes=12,
    home=all_homes,
    out=(6, 1, 0, -1, -2, -4, -9, -20, -33),
    empty_days=(0, 0, 0, 3, None),
    has_mandate=(True, False),
)
def move(life, home, out, empty_days=0, has_mandate=True):
    """Enter or correct a move-out. The next tenant comes after `empty_days`, or never if that is None."""
    old, last = life.street.homes[home], life.day(out)
    later = [each for each in life.street.tenants_of(old.flat) if each.first > old.first]
    only_if(
        old.first <= last
        and len(later) <= 1
        and min([old.last, *(each.first for each in later)]) >= life.day(-35)
    )
    only_if(max(life.street.meters[old.flat].changes) <= min(last, old.last))
    if empty_days is None:
        only_if(not later and len(life.street.homes_on(date.max)) > 2)
        life.clerk.write("move", home, "--out", last, preview="--preview")
    else:
        first = last + (1 + empty_days) * DAY
        only_if(first <= later[0].last if later else len(life.street.homes) < MAX_HOMES)
        name = later[0].name if later else _next_name(life, old.flat)
        life.clerk.write("move", home, "--out", last, "--next", name, "--in", first, preview="--preview")
        if not later:
            _welcome(life, old, last, new_home(life, name, old.flat, first, has_mandate=has_mandate))
        life.street.homes[name].first = first
    old.last = last
    life.awaits_morning = True


def _welcome(life, old, last, new):
    """Enter the next tenant's details. The prices are those that the old tenant would have had."""
    for name, history in old.cells.items():
        planned = {day: cell for day, cell in history.changes.items() if day > last}
        new.cells[name] = History(history.on(last), planned)
    life.street.homes[new.name] = new
    life.clerk.write(
        "customer", new.name, *(f"--set={name}={cell}" for name, cell in details_of(new).items()), "--write"
    )


def leaving_homes(life):
    return [name for name in all_homes(life) if life.day(-35) <= life.street.homes[name].last < date.max]


@action(1, writes=12, home=leaving_homes)
def cancel_move(life, home):
    old = life.street.homes[home]
    later = [each for each in life.street.tenants_of(old.flat) if each.first > old.first]
    only_if(
        home in leaving_homes(life)
        and len(later) <= 1
        and max(life.street.meters[old.flat].changes) <= old.last
    )
    life.clerk.write("move", home, "--stays", preview="--preview")
    old.last = date.max
    for each in later:
        each.last = date.min
    life.awaits_morning = True


@action(2, writes=4, home=all_homes)
def change_bank_account(life, home):
    iban = life.bank.open_account(home)
    life.clerk.write("customer", home, f"--set=iban={iban}", "--write")
    life.street.homes[home].iban = iban


@action(1, home=all_homes, cell=("iban=AT003200000000000001", "tariff=Unknown", "feed_in_cents_per_kwh=-3"))
def mistype_details(life, home, cell):
    """Type one good and one bad cell. Neither may be stored."""
    life.clerk.write_in_vain("customer", home, "--set=email=new@example.org", f"--set={cell}", "--write")
