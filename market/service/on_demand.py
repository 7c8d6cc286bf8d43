"""The service for a market that bills on demand. It opens days only to bill them, so downtime is harmless."""

import asyncio
from datetime import date
from typing import Final

from msgspec.structs import replace

from chaincode.accounts.errors import InsufficientFunds
from chaincode.metering.errors import NothingDue
from chaincode.metering.records import HomePeriod
from market.billing.bills.key import BillingError, make_period
from market.corrections.decisions.late_invoicing import mark_again, mark_outdated
from market.office.invoice_runs.report import invoiced_through
from market.office.invoice_runs.waiting_days import LOOK_S, waiting_days
from market.pricing.unmeant_prices import require_own_prices
from market.service.duties.bills import bill_day, bills_on_ledger
from market.service.duties.credit_limits import follow_invoice_periods
from market.service.duties.opening import open_own_account
from market.service.duties.registration import gather
from market.service.market import Market
from market.storage.agenda import DONE, INCOMPLETE, DutyResult, NoteKind
from market.storage.on_demand import ASKED, BillingRound, is_asked, keep_rounds, read_rounds
from network.client import ClientError, Refused
from wattloom.errors import WattloomError
from wattloom.health import Part, reason_of
from wattloom.messages import Message, message_of, prefixed
from wattloom.supervision import Task

BILLING: Final = Task(
    Part.MARKET,
    "billing",
    "The treasurer: days are not billed, so their invoices wait.",
    "Remove the cause that the check names. The service tries again.",
    does="bills the days that wait, when it is asked to",
)

ERASED: Final = Message(
    "its bills stay: a member who shared on that day is erased; invoices still follow a "
    "move, and corrected readings become a late correction"
)


async def keep_billing(market: Market) -> None:
    """Process billing requests until cancelled; an interrupted request is resumed at the next start."""

    async def look() -> None:
        if is_asked(market.town.path):
            await answer_request(market)

    await market.tasks.repeat(BILLING, look, every_s=LOOK_S)


async def answer_request(market: Market) -> None:
    """Share and bill the pending days, record what could not be done, and clear the request."""
    folder = market.town.path
    notes = list[Message]()
    try:
        await _bill(market, notes)
    except (WattloomError, ClientError) as error:  # the remaining days go on waiting
        notes.append(reason_of(error))
    keep_rounds(folder, replace(read_rounds(folder), notes=list(map(str, notes)), messages=notes))
    (folder / ASKED).unlink(missing_ok=True)


async def _bill(market: Market, notes: list[Message]) -> None:
    town = market.town
    records = market.records
    today = market.day(int(market.clock.seconds()))
    if not (days := waiting_days(town, records, today)):
        return
    due = records.due_days()
    if new := [day for day in days if not records.billed_homes(market.slots_of(day).start)]:
        await asyncio.to_thread(_fix_prices, market, new, today)
    market.tariff = town.tariff()
    await open_own_account(market)
    await gather(market, today)
    notes += [message_of(each.note) for each in await follow_invoice_periods(market)]
    await asyncio.to_thread(_note_corrected, market, days)
    known = {town.party(each.home) for each in records.households()}
    for day in days:
        start_s = market.slots_of(day).start
        if (await bills_on_ledger(market, day)).keys() - known:  # the others would share its energy anew
            result = DutyResult(ERASED, INCOMPLETE, NoteKind.DAY_CLOSED)
        else:
            result = await bill_day(market, start_s, ())
        if result.status != DONE:
            notes.append(prefixed(day, result.note))
        if result.kind is NoteKind.DAY_CLOSED:  # imports mark nothing in a market without a journal
            await asyncio.to_thread(mark_again, town, records, day)
            await asyncio.to_thread(mark_outdated, town, records, day)
        records.settle_day(start_s, due[start_s])
    await _pay(market, days)


def _note_corrected(market: Market, days: list[date]) -> None:
    """Mark these days' invoiced months, however old, to be checked again by later invoice runs."""
    through = invoiced_through(market.town, market.records)
    before = read_rounds(market.town.path)
    months = {first for day in days if (first := day.replace(day=1)) <= (through or date.min)}
    keep_rounds(market.town.path, replace(before, corrected=sorted({*before.corrected, *months})))


async def _pay(market: Market, days: list[date]) -> None:
    """Make the transfers that the ledger's timers have not made yet, so that invoices can pay them out."""
    for day in days:
        bills = (await bills_on_ledger(market, day)).values()
        due = (HomePeriod(party_id=e.party_id, slot_start_s=e.slot_start_s) for e in bills if e.scheduled)
        await asyncio.gather(*(_pay_bill(market, each) for each in due))


async def _pay_bill(market: Market, bill: HomePeriod) -> None:
    try:
        await market.utility.submit("metering:pay", bill)
    except Refused as refusal:  # a timer was faster, or would move nothing either
        if refusal.code not in (NothingDue.code, InsufficientFunds.code):
            raise


def _fix_prices(market: Market, days: list[date], today: date) -> None:
    """Add the tariff file to the tariff history for new days; raise if any day cannot be opened."""
    town, settings = market.town, market.settings
    stated = town.stated_tariff()
    key = town.sharing_key()
    before = read_rounds(town.path)
    if stated.spot is not None:
        raise BillingError(
            "%(tariff)s: a market that bills on demand has no spot prices; remove spot", tariff=stated.name
        )
    require_own_prices(town, stated, max(days[0], before.first_free))
    for day in days:  # first, so that a mistake fixes no price
        tariff = (town.tariffs.of_day(day) if day < before.first_free else None) or stated
        make_period(
            tariff, key, first=day, days=1, slot_s=settings.slot_s, organisation=settings.organisation
        )
    if days[0] < min(town.tariffs.first_days(), default=date.max):
        town.tariffs.add(town.tariffs.of_day(days[0]) or stated, days[0])
    if stated != town.tariffs.newest() and days[-1] >= before.first_free:
        first = min(day for day in days if day >= before.first_free)
        town.tariffs.add(stated, max(first, stated.valid_from, *town.tariffs.first_days()))
    done = BillingRound(on=today, first=days[0], last=days[-1])
    keep_rounds(town.path, replace(before, rounds=[*before.rounds, done]))
