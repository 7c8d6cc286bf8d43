"""Run a small market for 14 months, check its money, and print how time and bytes grow.

    python -m benchmarks.long_market [MONTHS] [--to FOLDER]

The service's own duties run on a simulated clock, with hourly slots. It is a peer-to-peer market at spot
prices. Ann has solar panels and a certified meter, and the others' readings come as daily files. Cem moves
out and Erik moves in. One of Bob's readings is corrected after the ledger's deadline. To save time, the
slots' duties are left out, and agents order only for the hour from noon.
"""

import asyncio
import shutil
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from datetime import date, timedelta
from pathlib import Path
from statistics import median
from typing import Annotated, Final

import typer

from benchmarks import long_market_homes as homes
from chaincode.accounts.records import Issuer, PageOfOrganisations
from chaincode.api import Page
from identity.client import IdentityClient
from identity.credentials import load_roots
from market.billing.bank.account import balances_of
from market.billing.bank.open_books import open_books
from market.billing.customers import Customer, Mandate
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.months import days_of, months_later
from market.corrections.decisions import late_invoicing as late
from market.households.household import Household
from market.office.approvals.service import GuardedDocumentDesk
from market.office.bank.service import BankService
from market.office.customers.lookup import CUSTOMERS, customers_of
from market.office.homes.moves import Move, move
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run_plan import price_late_corrections
from market.read_model.database import ViewDatabase
from market.read_model.views import Views
from market.readings.meter_enrolment import MarketIdentityFolder
from market.service.hosting import SilentHouses
from market.service.meters.simulated import simulated_folder
from market.simulation.replay.practice import bank
from market.simulation.replay.practice.customers import UTILITY, iban_of
from market.simulation.replay.run import Simulation, simulating
from market.simulation.replay.simulated_meters import certify_homes
from market.smart_meter.running import RunningMeter
from market.storage.agenda import DONE, Duty, Event, moment_s
from market.storage.folder import SIMULATED, Town
from market.storage.settings import TEMPLATE
from wattloom.logs import configure
from wattloom.rpc.server import ANY_PORT

DAY: Final = timedelta(days=1)

FIRST: Final = date(2024, 1, 29)
"""The market's first day. Its 14 whole months have a leap day, a year's end and three clock changes."""

LAST_OF_CEM, MOVE_REPORTED = date(2024, 2, 14), date(2024, 2, 19)
CORRECTED_HOUR, CORRECTED_WH, CORRECTION_ARRIVES = 19, 4_000, date(2024, 4, 2)
"""Bob's reading of that hour of the first day was too low by so much."""

STATEMENTS_ON: Final = 12

ROUNDING_CENTS: Final = 3
"""How far an invoice may be from the exact amount, because each of its lines and its VAT are rounded."""

SIZES: Final = {
    "ledger": "ledger/**/*",
    "records": "records.db*",
    "views": "views.db*",
    "invoices": "invoices/**/*",
}


@dataclass
class Outcome:
    """What a run has found: a row for each month, the faults, and counts of the things that it has tried."""

    months: list[dict[str, str]] = field(default_factory=list)
    faults: list[str] = field(default_factory=list)
    tried: Counter[str] = field(default_factory=Counter)


def customer(number: int, home: str) -> Customer:
    """Return a made-up customer. Bob pays by transfer, and the others by direct debit."""
    mandate = None if home == "bob" else Mandate(reference=f"M-{number}", signed_on=FIRST - DAY)
    address = (f"Garden Way {number}", "1010 Smalltown")
    return Customer(name=f"{home.title()} Example", address=address, iban=iban_of(number), mandate=mandate)


def make_town(folder: Path, start_s: int) -> Town:
    """Create the market, with its tariff and its first three homes."""
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id=SIMULATED,
        time_zone=str(homes.ZONE),
        tariff="tariff.yaml",
        slot_minutes=60,
        address=ANY_PORT,
        kind="peer-to-peer",
        coordination="none",
        bills="07:30",  # a duty on the hour would let the agents order
    )
    town = Town.create(folder, settings, now_s=start_s)
    (folder / "tariff.yaml").write_text(homes.TARIFF, encoding="utf-8")
    (folder / CUSTOMERS).write_text(UTILITY, encoding="utf-8")
    (folder / "prices").mkdir()
    households = [
        Household(home=name, meter=name, since=FIRST, agent_orders=True, orders_follow_sharing=True)
        for name in homes.SOLAR_KW
    ]
    customers = {name: customer(number, name) for number, name in enumerate(homes.SOLAR_KW, start=1)}
    town.add_homes(households, now_s=start_s, customers=customers)
    certify_homes(town, ["ann"], now_s=start_s)
    return town


def home_of(meter: str, day: date) -> str:
    """Return the home that a meter counts for on a day."""
    return "erik" if meter == "cem" and day > LAST_OF_CEM else meter


class World:
    """Plays everybody around the service: the exchange, the meters, the clerk and the bank."""

    def __init__(self, simulation: Simulation, views: Views, counter: Path) -> None:
        self.outcome = Outcome()
        self._simulation, self._views, self._counter = simulation, views, counter
        self._market = simulation.market
        self._town = simulation.market.town
        [certified] = self._market.records.certified_meters()
        self._meter = RunningMeter(simulated_folder(self._town, certified.lfdi))
        self._cpu_s = defaultdict[str, list[float]](list)
        self._since_s = 0.0

    async def live(self, day: date) -> None:
        """Live up to noon of a day."""
        self._publish_prices(day + DAY)
        if day > FIRST:
            self._send_file(f"grid-{day - DAY}", day - DAY, ["bob", "cem"])
        if day >= FIRST:
            await self._market.clock.wait_until(moment_s(day, "01:00", self._town.settings))
            await asyncio.to_thread(self._run_meter, day - DAY)
        self._since_s = time.process_time()
        noon_s = moment_s(day, "12:00", self._town.settings)
        await self._simulation.run_until(
            noon_s, self._note_duty, only=lambda event: event.duty is not Duty.SLOT
        )
        if day == MOVE_REPORTED:
            self._enter_move(day)
        if day == CORRECTION_ARRIVES:
            self._send_file("correction", FIRST, ["bob"], more_wh=CORRECTED_WH)
        if day == CORRECTION_ARRIVES + DAY:
            await self._confirm_correction(day)
        for file in (self._town.invoices / "bank").glob("*.xml"):
            if not any(self._counter.glob(f"*/{file.name}")):
                shutil.copy(file, self._counter)
        bank.take_files(self._counter, day)

    def _note_duty(self, event: Event, note: str) -> None:
        self._cpu_s[event.duty.name].append(time.process_time() - self._since_s)
        self._since_s = time.process_time()
        entry = self._market.records.entry_of(event)
        day = self._market.day(event.at_s)
        reports_correction = (day, event.duty) == (CORRECTION_ARRIVES + DAY, Duty.BILL)
        if (entry is None or entry.outcome != DONE) and not reports_correction:
            self.outcome.faults.append(f"{day}, {event.duty.name}: {note}")

    def _publish_prices(self, day: date) -> None:
        rows = [f"{at.isoformat()},{homes.spot_cents(at) * 10:.1f}\n" for at in homes.hours_of(day)]
        (self._town.path / f"prices/{day}.csv").write_text("".join(["start,eur_per_mwh\n", *rows]), "utf-8")
        (self._town.path / f"prices/{day - 7 * DAY}.csv").unlink(missing_ok=True)

    def _send_file(self, name: str, day: date, meters: Iterable[str], *, more_wh: int = 0) -> None:
        rows = ["meter,start,import_wh,export_wh\n"]
        for meter in meters:
            for at in homes.hours_of(day):
                wh = homes.net_wh(meter, at) + more_wh * (at.hour == CORRECTED_HOUR)
                rows.append(f"{meter},{at.isoformat()},{max(wh, 0)},{max(-wh, 0)}\n")
        (self._town.inbox / f"{name}.csv").write_text("".join(rows), encoding="utf-8")

    def _run_meter(self, day: date) -> None:
        """Let Ann's meter sign and deliver a day, and renew its certificate when that is due."""
        roots = load_roots(MarketIdentityFolder(self._town).tls_path / "tls-ca.pem")
        with IdentityClient(self._market.meters.address or "", ca_certificate=roots) as service:
            self._meter.enrol(service, now_s=int(self._market.clock.seconds()))
            if day >= FIRST:
                net_wh = [homes.net_wh("ann", at) for at in homes.hours_of(day)]
                self._meter.sign_day(self._town.settings.slots_of(day), net_wh)
                self._meter.deliver_days(service)

    def _enter_move(self, today: date) -> None:
        records = self._market.records
        move(self._town, records, Move(home="cem", last_day=LAST_OF_CEM, next_home="erik"), today=today)
        erik = records.change_household("erik", agent_orders=True, orders_follow_sharing=True)
        records.put_households([erik], customers={"erik": customer(4, "erik")})

    async def _confirm_correction(self, today: date) -> None:
        market, records = self._market, self._market.records
        now_s = int(market.clock.seconds())
        office = InvoiceRunContext(self._town, records, market.utility, market.member("bank"), now_s)
        await price_late_corrections(office, customers_of(self._town, records), months_later(today, -1))
        chosen = late.choose(records.open_corrections(), is_settled=False)
        desk = GuardedDocumentDesk(self._town, records, today)
        desk.decide_late(late.decision_on(chosen, is_settled=False), late.preview_of(chosen).digest)

    async def book_statement(self, today: date) -> None:
        """Book what the bank has moved since its last statement."""
        booked = bank.bookings(self._counter, read_issued(self._town.invoices))
        statement = bank.statement(booked, months_later(today, -1).replace(day=STATEMENTS_ON), today - DAY)
        desk = BankService(self._town, self._market.records, self._market.member("bank"), today)
        began_s = time.process_time()
        result = await desk.statement([(f"{today}.xml", statement)], book=True)
        self._cpu_s["STATEMENT"].append(time.process_time() - began_s)
        doubts = [f"a movement of {each.name} is in doubt" for each in result.lines if each.doubt]
        self.outcome.faults += [f"{today}: {each}" for each in (*doubts, *result.waiting)]

    def right_cents(self, month: date, today: date) -> dict[str, float]:
        """Compute what each home owes for a month, from the readings, the prices and the books' trades."""
        cents = defaultdict[str, float](float)
        for day in (each for each in days_of(month) if each >= FIRST):
            names = {*homes.SOLAR_KW, "erik"}
            slots = self._town.settings.slots_of(day)
            traded = {name: self._views.firm_trades(self._town.party(name), slots) for name in names}
            for place, at in enumerate(homes.hours_of(day)):
                metered = dict.fromkeys(names, 0.0)
                metered |= {home_of(each, day): homes.net_wh(each, at) / 1_000 for each in homes.SOLAR_KW}
                trades = {
                    name: homes.Trade(own.energy_wh.values[place] / 1_000, own.paid_nano.values[place] / 1e7)
                    for name, own in traded.items()
                }
                for name, amount in homes.hour_cents(at, metered, trades).items():
                    cents[name] += amount
                if (day, at.hour) == (FIRST, CORRECTED_HOUR) and today > CORRECTION_ARRIVES:
                    cents["bob"] += homes.tariff_cents(CORRECTED_WH / 1_000, at)
        return cents

    def check_month(self, month: date, today: date) -> float:
        """Compare what a month's documents ask for with `right_cents`; return the largest difference."""
        asked = Counter[str]()
        for document in read_issued(self._town.invoices):
            carried = {each.month: each.total_cents for each in document.differences}
            asked[document.home] += carried.get(month, 0)
            asked[document.home] += (document.asked_cents - sum(carried.values())) * (
                month in document.months
            )
        errors = {home: abs(asked[home] - cents) for home, cents in self.right_cents(month, today).items()}
        self.outcome.faults += [
            f"{month:%Y-%m}: {home} is invoiced {asked[home]} cents, which is wrong by {cents:.1f}"
            for home, cents in errors.items()
            if cents > ROUNDING_CENTS
        ]
        return max(errors.values())

    async def close_month(self, month: date, today: date) -> dict[str, str]:
        """Book the bank's statement, check the month, and return its row."""
        await self.book_statement(today)
        request = PageOfOrganisations()
        issuers = await self._market.member("auditor").evaluate(
            "accounts:list_issuers", request, Page[Issuer]
        )
        cpu_s, self._cpu_s = self._cpu_s, defaultdict(list)
        row = {
            "month": f"{month:%Y-%m}",
            "worst, cents": f"{self.check_month(month, today):.2f}",
            "day, s": f"{sum(map(sum, cpu_s.values())) / len(cpu_s['BILL']):.2f}",
            "morning, s": f"{median(cpu_s['BILL']):.2f}",
            "invoices, s": f"{sum(cpu_s['INVOICES']):.2f}",
            "statement, s": f"{sum(cpu_s['STATEMENT']):.2f}",
            **{
                f"{name}, MB": f"{megabytes(self._town.path.glob(files)):.2f}"
                for name, files in SIZES.items()
            },
            "liable, EUR": f"{issuers.items[0].liable_nano / 1e9:.2f}",
        }
        self.outcome.months.append(row)
        return row

    def check_end(self, today: date) -> None:
        """Check each month again with its corrections, then the bank, the accounts and the numbers."""
        faults, tried = self.outcome.faults, self.outcome.tried
        documents = read_issued(self._town.invoices)
        for month in sorted({month for each in documents for month in each.months})[:-1]:
            self.check_month(month, today)
        asked_cents = sum(each.asked_cents for each in documents)
        moved_cents = 100 * sum(each.amount for each in bank.bookings(self._counter, documents))
        if asked_cents != moved_cents:
            faults.append(f"the invoices ask for {asked_cents} cents, but the bank has moved {moved_cents}")
        accounts = balances_of(open_books(self._town.invoices))
        faults += [
            f"{each.name} has a balance of {each.balance_cents}" for each in accounts if each.balance_cents
        ]
        if [each.number for each in documents] != list(range(1, len(documents) + 1)):
            faults.append("the numbers of the invoices have a gap")
        days = {(each.home, day.day): day for each in documents for day in each.days}
        unsigned = {day for (home, day), figures in days.items() if home == "ann" and not figures.signed}
        if unsigned := unsigned - {FIRST}:  # the meter is installed during that day
            faults.append(f"Ann's bills of {len(unsigned)} days are not signed, first on {min(unsigned)}")
        tried["invoices"] = len(documents)
        tried["late corrections"] = sum(bool(each.late_days) for each in documents)
        tried["signed days"] = sum(bool(each.signed) for each in days.values())
        tried["days with trades"] = len({day for (_, day), figures in days.items() if figures.trades})
        tried["invoices of the next tenant"] = sum(each.home == "erik" for each in documents)


def megabytes(paths: Iterable[Path]) -> float:
    """Return the space that files take; the ledger's file is sparse."""
    found = (path.stat() for path in paths if path.is_file())
    return sum(min(each.st_size, 512 * each.st_blocks) for each in found) / 1e6


async def run(folder: Path, months: int, show: Callable[[dict[str, str]], None] = lambda _: None) -> Outcome:
    """Run the market until the invoices of some whole months are paid; two months try everything once."""
    start_s = int(next(homes.hours_of(FIRST - DAY)).timestamp()) + 9 * 3_600
    town = Town(folder / "town") if (folder / "town").exists() else make_town(folder / "town", start_s)
    counter = folder / "bank"
    counter.mkdir(exist_ok=True)
    last = months_later(FIRST, months + 1).replace(day=STATEMENTS_ON)
    async with simulating(
        town, SilentHouses(), start_s=start_s, rest_s=3_600, runs_traders=False
    ) as simulation:
        with closing(ViewDatabase(town.views_url)) as database:
            world = World(simulation, Views(database), counter)
            done = simulation.market.records.last_entry()
            first = FIRST - DAY
            if done is not None:
                await simulation.run_until(done.at_s, lambda *_: None)  # this starts the identity service
                first = simulation.market.day(done.at_s) + DAY
            for day in (first + number * DAY for number in range((last - first).days + 1)):
                await world.live(day)
                if day.day == STATEMENTS_ON:
                    show(await world.close_month(months_later(day, -1), day))
            world.check_end(last)
    return world.outcome


@contextmanager
def _folder(to: Path | None) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        yield to or Path(scratch)


def main(
    months: Annotated[int, typer.Argument(min=2, help="Number of whole months.")] = 14,
    to: Annotated[
        Path | None, typer.Option(help="Folder that keeps the market, so that a longer run can go on.")
    ] = None,
) -> None:
    """Print a row for each month, with CPU times and sizes; exit with 1 if anything is wrong."""
    configure()
    shown: list[dict[str, str]] = []

    def show(row: dict[str, str]) -> None:
        if not shown:
            print(*(name.rjust(7) for name in row), sep="  ")
        shown.append(row)
        print(*(value.rjust(len(name)) for name, value in row.items()), sep="  ", flush=True)

    with _folder(to) as folder:
        outcome = asyncio.run(run(folder, months, show))
    print(", ".join(f"{count} {name}" for name, count in outcome.tried.items()))
    print(*outcome.faults or ["all money is right"], sep="\n")
    raise typer.Exit(bool(outcome.faults))


if __name__ == "__main__":
    typer.run(main)
