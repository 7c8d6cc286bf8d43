"""`wattloom market status` and `bills`: read-only reports on the service and on what homes pay."""

import json
import textwrap
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Annotated, Any, NoReturn

import msgspec
import typer

from identity.parsing import describe
from market.commands.options import Folder, month_option
from market.local_time import day_start_s, local_time
from market.read_model.records import TradesBySource
from market.storage.agenda import Duty
from market.storage.folder import Town
from market.tariffs.stored_prices import Origin, Stage
from market.tariffs.tariff import TariffError
from market.units import NANO, WH_PER_KWH
from wattloom.errors import WattloomError
from wattloom.health import Check, State, worst
from wattloom.terminal import AsJson, fail, show_facts, show_table, warn

if TYPE_CHECKING:
    from market.read_model.views import Views
    from market.readings.inbox import FileNote
    from market.service.health.mechanisms import Mechanism


ENTRIES = 12
"""Entries of the journal that `status` shows."""

FILES, SENTENCES = 10, 4
"""Meter files whose notes `status` shows, and sentences of each."""

SPOT_DAYS = 31
"""Newest days whose spot prices `status` looks at."""

WIDTH = 100

TIMEOUT_S = 3.0
"""Timeout of the network query in `status`, s."""


def status(folder: Folder, as_json: AsJson = False) -> None:
    """Show what needs attention in the market, its portal and its ledger, and the journal's last entries.

    The exit code is 1 while a check fails, and 0 if there are only warnings.
    """
    from market.readings.inbox import file_notes
    from market.service.health.checks import town_checks  # loads the service

    town = Town(folder)
    checks = town_checks(town)
    notes, noted = file_notes(town, FILES)
    facts = _facts(town, {each.key: each for each in checks}) | {
        "meter_files_with_notes": noted,
        "meter_files": [
            {"note": str(each.path), "refused": each.is_refused, "sentences": each.sentences}
            for each in notes
        ],
    }
    ready = _mechanisms(town, checks)
    if as_json:
        facts["mechanisms"] = msgspec.to_builtins(ready)
        show_facts(facts | {"state": worst(checks), "checks": msgspec.to_builtins(checks)}, as_json=True)
    else:
        journal = facts.pop("journal")
        del facts["meter_files"], facts["meter_files_with_notes"], facts["failing"]
        if (height := facts.pop("ledger_height")) is not None:  # the read model passes over empty blocks
            facts["last_change"] = f"in block {height}, as far as the service has read"
        show_facts({name: value for name, value in facts.items() if value is not None}, as_json=False)
        if journal:
            show_table(("due", "duty", "outcome", "note"), [tuple(entry.values()) for entry in journal])
        _show_notes(notes, noted)
        for each in ready:
            typer.echo(_printable(f"{each.name.replace('_', ' ')}: {each.state}: {each.sentence}"))
        _show_checks(town, checks)
    raise typer.Exit(1 if worst(checks) is State.FAILING else 0)


def _facts(town: Town, checks: Mapping[str, Check]) -> dict[str, Any]:
    """Return the facts shown beside the checks; None for those whose database is unreachable."""
    from sqlalchemy.exc import SQLAlchemyError

    from market.service.health.software_version import RUNS_TOO_OLD

    customers = checks.get("market.customers")
    release = checks.get("market.release")
    runs = str(RUNS_TOO_OLD) if release is not None and release.state is State.FAILING else "runs"
    facts: dict[str, Any] = {
        "organisation": town.settings.organisation,
        "service": runs if town.is_served() else f"stopped; start it: {_start(town)}",
        "network": _network(town, checks.get("ledger.gateways")),
        "homes": None,
        "tariff": _tariff(town),
        "spot_prices": _spot_prices(town),
        "settlement": None,
        "customers": None if customers is None else customers.sentence,
        "keys_end": describe(town.member("utility").chain[-1]).not_after[:10],
        "last_slot": None,
        "genesis_hash": _genesis_hash(town),
        "ledger_height": None,
        "journal": [],
        "failing": [],
    }
    for read in (_of_records, _of_views):
        with suppress(SQLAlchemyError, WattloomError):  # a check reports it
            facts |= read(town)
    return facts


def _mechanisms(town: Town, checks: Sequence[Check]) -> list["Mechanism"]:
    from sqlalchemy.exc import SQLAlchemyError

    from market.office.current_day import market_now_s
    from market.service.health.mechanisms import mechanisms

    try:
        with town.records() as records:
            return mechanisms(town, records, records.households(), checks, market_now_s(town, records))
    except (SQLAlchemyError, WattloomError):  # a check reports it
        return []


def _start(town: Town) -> str:
    if town.is_simulated:
        return f"wattloom market replay --to {town.path} (or demo), with the options that made it"
    return f"wattloom market serve {town.path}"


def _of_records(town: Town) -> dict[str, Any]:
    from market.service.health.work import failing_duties

    with town.records() as records:
        newest = records.last_entry()
        return {
            "homes": len(records.households()),
            "last_slot": None if newest is None else _moment(town, newest.at_s),
            "journal": [
                {
                    "due": _moment(town, each.at_s),
                    "duty": each.duty.name.lower(),
                    "outcome": each.outcome,
                    "note": each.note,
                }
                for each in records.journal(ENTRIES, without=Duty.SLOT)
            ],
            "failing": [
                {
                    "duty": each.duty.name.lower(),
                    "times": each.times,
                    "first": _moment(town, each.first_s),
                    "reason": str(each.reason),
                }
                for each in failing_duties(town, records)
            ],
        }


def _of_views(town: Town) -> dict[str, Any]:
    from market.read_model.views import Views
    from market.service.views import open_views

    with closing(open_views(town)) as database:
        if (standing := Views(database).standing()) is None:
            return {}
        settlement = _settlement(town, Views(database), standing.time_s)
        return {"settlement": settlement, "ledger_height": standing.height}


def _show_notes(notes: Sequence["FileNote"], noted: int) -> None:
    for note in notes:
        typer.echo(
            _printable(f"{note.path.with_suffix('')} {'is refused' if note.is_refused else 'has notes'}:")
        )
        for sentence in note.sentences[:SENTENCES]:
            typer.echo(f"  {_printable(sentence)}")
        if len(note.sentences) > SENTENCES:
            typer.echo(_printable(f"  and {len(note.sentences) - SENTENCES} more in {note.path}"))
    if notes:
        more = f"{noted - len(notes)} more files have notes. " if noted > len(notes) else ""
        typer.echo(f"{more}To clear a note, delete the .txt file beside its meter file.")


def _show_checks(town: Town, checks: Sequence[Check]) -> None:
    """Print the health checks, the worst last, so that it stays visible in a terminal."""
    fine = [each.key for each in checks if each.state is State.OK]
    typer.echo(textwrap.fill(f"{len(fine)} of {len(checks)} checks are ok: {', '.join(fine)}", WIDTH))
    for shown in sorted(checks, key=lambda check: check.state.level)[len(fine) :]:
        typer.echo(_printable(f"{shown.state.upper()} {shown.key}: {shown.sentence}"))
        for name, value in (
            ("since", _moment(town, shown.since_s)),
            ("affects", shown.affects),
            ("do", shown.remedy),
        ):
            typer.echo(_printable(f"{name:>9}  {value}"))


def _genesis_hash(town: Town) -> str | None:
    """Return the genesis hash for checking proofs of bills; on a network, None until the service has run."""
    from market.office.documents.bill_proofs import stored_genesis_hash  # loads the billing

    return stored_genesis_hash(town).hex() or None


def _printable(text: str) -> str:
    """Strip terminal control characters from untrusted text."""
    return "".join(each if each.isprintable() else "?" for each in text)


def _settlement(town: Town, views: "Views", now_s: int) -> str | None:
    """Say how today and the open days are settled; None before the first is open."""
    from market.service.duties.opening import AHEAD  # loads the service
    from market.service.duties.settlement_mode import describe_days

    today = local_time(now_s, town.settings.zone).date()
    days = (today + timedelta(days=ahead) for ahead in range(AHEAD + 1))
    periods = {day: views.period(town.settings.slots_of(day).start) for day in days}
    return "; ".join(map(str, describe_days(town.settings.trading, periods))) or None


def _tariff(town: Town) -> str:
    """Describe when the newest tariff begins and when its prices end, or why it cannot be used."""
    from market.service.health.files import tariff_standing  # loads the service

    try:
        return str(tariff_standing(town)[0])
    except TariffError as error:
        return f"cannot be used: {error}"


def _spot_prices(town: Town) -> str | None:
    """Describe up to which day spot prices are final, and which days got substitute prices."""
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


def _network(town: Town, gateways: Check | None) -> str | None:
    """Query the network's state and whether it is a test network; None if the market has its own ledger."""
    from identity.credentials import load_roots
    from network.client import Client, ClientError

    settings = town.settings.ledger
    if not settings.gateways:
        return None
    if gateways is not None and gateways.state is State.FAILING:
        return "no gateway answers"
    roots = load_roots(town.path / settings.gateway_ca)
    try:
        with Client(settings.gateways, ca_certificate=roots, patience_s=TIMEOUT_S) as client:
            found = client.describe()
    except ClientError:
        return "no gateway answers"
    return f"{found.chain_id}, {found.market_clock.mark}" if found.market_clock else found.chain_id


def bills(
    folder: Folder,
    month: Annotated[
        datetime | None,
        month_option("Month to show, such as 2026-03. Default: the month of the ledger's newest block."),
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
    from market.read_model.views import Views
    from market.service.views import CATCH_UP, open_views  # as above
    from market.storage.read_model_lag import lag_of

    town = Town(folder)
    town.require_full_supply("see `wattloom market readings` and `wattloom market invoices`")
    database = open_views(town)
    views = Views(database)
    zone = town.settings.zone
    known = {each.party_id.partition(".")[2]: each.party_id for each in views.homes()}
    try:
        with town.records() as records:
            lag = lag_of(town, records, views)
    except WattloomError as error:  # bills need no records
        lag = None
        warn(f"it is unknown whether the read model is up to date: {error}")

    def fail_without_bills(sentence: str) -> NoReturn:
        database.close()
        if lag:  # then nobody knows whether there are any
            fail(f"{folder}: {lag}. {CATCH_UP}", exit_code=1)
        fail(sentence)

    if home is not None and home not in known:
        fail_without_bills(
            f"--home {home}: is not on the ledger; it has {', '.join(known) or 'no homes yet'}"
        )
    standing = views.standing()
    if standing is None or not known:
        fail_without_bills(f"{folder}: has no bills yet; they come the morning after the first whole day")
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
        fail_without_bills(f"{first:%Y-%m}: has no bills; name another month with --month")
    if lag:
        warn(f"these amounts may be incomplete, because {lag}. {CATCH_UP}")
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
    """A home's energy and cost over some days; energy is positive if bought."""

    days: int = 0
    traded_wh: int = 0
    trades_nano: int = 0
    rest_nano: int = 0

    def add(self, trades: TradesBySource, rest_nano: int) -> None:
        """Add a day."""
        self.days += 1
        self.rest_nano += rest_nano
        for traded in (trades.session, trades.orders):
            self.traded_wh += sum(traded.energy_wh)
            self.trades_nano += sum(traded.paid_nano)

    def cells(self) -> tuple[object, ...]:
        """Return the line's table cells."""
        money = (self.trades_nano, self.rest_nano, self.trades_nano + self.rest_nano)
        return self.days, f"{self.traded_wh / WH_PER_KWH:.1f}", *(f"{nano / NANO:.2f}" for nano in money)


def _moment(town: Town, at_s: int) -> str:
    return f"{local_time(at_s, town.settings.zone):%Y-%m-%d %H:%M}"
