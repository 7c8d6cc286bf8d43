"""Check that duties run on time, days are opened, readings are complete, and bills and invoices are made."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, timedelta
from typing import Final, NamedTuple

from market.billing.bills.key import BillingError
from market.corrections.amounts.deadline import CORRECT_S, CORRECTION_DAYS
from market.corrections.decisions.late_invoicing import waiting_warnings
from market.households.household import Household
from market.households.readings import Source
from market.office.customers.lookup import CUSTOMERS
from market.office.invoice_runs.report import LAST_RUN, unfinished_run
from market.office.invoice_runs.tariff_entry import read_next, until_last_day
from market.read_model.views import Views
from market.readings.day_readings import readings_of
from market.readings.held import awaited_files
from market.readings.incomplete_days import completed_days, load_incomplete_days
from market.readings.silent_meters import estimated_days
from market.service.health.moment import CheckMoment, some_of
from market.service.ledger_rules import missing_vote
from market.service.schedule import BILL_WITHIN
from market.storage.agenda import INCOMPLETE, UNDER_WAY, WAITS, Duty, NoteKind, faults_in, moment_s
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.duty_journal import Entry
from market.translation import later
from wattloom import DAY_S
from wattloom.health import Check, CheckDefinition, Part, State
from wattloom.messages import Message, Remedy, Text, join_messages

BILLING_S: Final = 3_600
"""Delay after which bills count as overdue even if the journal has no entry for their duty, s."""

LATE_DAYS: Final = 3
"""Number of days for which a few unbilled homes are only a warning; some meters always report late."""

LATE_SLOTS, STUCK_S = 2, 3 * 3_600
"""Delay of a duty at which the check warns, in slots, and at which it fails, s."""

DUTIES: Final = CheckDefinition(
    Part.MARKET,
    "duties",
    "All homes: plans, orders, bills or invoices are not made.",
    "Remove the cause that the check names; the service tries again. A skipped duty shows for two days.",
)

DAYS: Final = CheckDefinition(
    Part.MARKET,
    "days",
    "All homes: nobody can plan or trade on a day that was not opened before it began.",
    "See that the service runs, and that tariff and sharing key cover the coming week.",
)
VOTE_FOR_RULES: Final = later(
    "Ask the network's members to vote for new rules. For a solo ledger, run `wattloom ledger upgrade`."
)
READINGS: Final = CheckDefinition(
    Part.MARKET,
    "readings",
    "The homes without readings: their bills wait some days, and then rest on estimates.",
    "Put the missing meter files into readings/. `wattloom market readings` lists the meters.",
    task=Remedy("import the missing meter files", page="office.readings.show"),
)
BILLS: Final = CheckDefinition(
    Part.MARKET,
    "bills",
    "The homes without a bill: their invoice is held back. After 60 days the day has no sharing.",
    "Deliver missing readings, and see the journal for refusals. A completed day is billed within an hour.",
)
INVOICES: Final = CheckDefinition(
    Part.MARKET,
    "invoices",
    "The homes concerned: they have no invoice, and their debt on the ledger grows.",
    "Deliver what the check names. Held-back invoices are written after the next morning's bills.",
)
INVOICE_RUN: Final = CheckDefinition(
    Part.MARKET,
    "invoice_run",
    "The homes concerned: they lack an invoice, or its bank file.",
    "Unless it still writes, finish it on the page Invoices, or with `wattloom market invoices --write`.",
    task=Remedy("finish the run, unless it is still writing", page="office.invoices.show"),
)
HELD_READINGS: Final = CheckDefinition(
    Part.MARKET,
    "held_readings",
    "The homes named: their bills and invoices wait.",
    "Decide on the page Held readings, or with `wattloom market held-readings`.",
    task=Remedy("accept or refuse them", page="office.held_readings.show"),
)
LATE_CORRECTIONS: Final = CheckDefinition(
    Part.MARKET,
    "late_corrections",
    "The homes named: their invoices lack a change that came after the ledger's deadline.",
    "Confirm or settle each amount on the page Late corrections, or with `wattloom market late-corrections`.",
    task=Remedy("confirm or settle each amount", page="office.late_corrections.show"),
)
SESSION: Final = CheckDefinition(
    Part.MARKET,
    "session",
    "The homes named: they have no joint plan and no firm trades. They still get their rebate.",
    "Ask the families of silent or kept-out agents to check them. The console's overview lists all, by day.",
)

JOINT_SESSION: Final = CheckDefinition(
    Part.MARKET,
    "session",
    "Your homes have planned without the other utilities' homes.",
    "Compare the charter with your settings and your tariff. `wattloom market charters` shows its terms.",
)


class FailingDuty(NamedTuple):
    """A failing duty, the number of its failed events, when the first was due, and the last reason."""

    duty: Duty
    times: int
    first_s: int
    reason: Text


def failing_duties(town: Town, records: Records) -> list[FailingDuty]:
    """Return each duty that is being retried or was given up in the last two days, with its last error."""
    newest = records.last_entry()
    calendar = town.settings.calendar
    since_s = 0 if newest is None else newest.at_s - 2 * DAY_S
    awaited = town.spot_prices.waiting_days()
    first_due_s = since_s - int(BILL_WITHIN.total_seconds())
    skipped = records.entries("skipped", from_s=first_due_s, without=[NoteKind.ONLY_LATE])
    # Billing duties are given up long after their scheduled time.
    failed = [each for each in skipped if each.at_s >= since_s or each.duty in (Duty.BILL, Duty.INVOICES)]
    no_failures = NoteKind.UNDER_WAY, NoteKind.AWAITS_SESSION
    failed += [
        each
        for each in records.entries(WAITS, from_s=since_s - CORRECT_S, without=no_failures)
        if each.duty is not Duty.SESSION or calendar.day(each.subject_s) not in awaited
    ]
    by_duty = {duty: sorted(each for each in failed if each.duty is duty) for duty in Duty}
    return [
        FailingDuty(duty, len(own), own[0].at_s, own[-1].message or own[-1].note)
        for duty, own in by_duty.items()
        if own
    ]


def check_journal(moment: CheckMoment, records: Records) -> Iterator[Check]:
    """Yield the checks for late or failing duties, agents that left a session, and held-back invoices."""
    if moment.last is None:
        return
    yield _duties(moment, moment.last, failing_duties(moment.town, records))
    if (entry := records.last_of(Duty.SESSION)) is not None:
        kind, faults = records.kind_of(entry)
        if faults and kind is not NoteKind.PRICE_CAP:
            concern = JOINT_SESSION if kind is NoteKind.MISSED_JOINT_SESSION else SESSION
            named = join_messages(faults_in(entry.message or "")) or faults
            finding = Message("for %(day)s: %(faults)s", day=moment.day(entry.subject_s), faults=named)
            yield concern.warning(finding, since_s=moment.began_s(entry.at_s))
    if (entry := records.last_of(Duty.INVOICES)) is not None:
        note = entry.message or entry.note
        if entry.outcome == INCOMPLETE:
            yield INVOICES.failing(
                Message("some are held back: %(note)s", note=note), since_s=moment.began_s(entry.at_s)
            )
        elif entry.outcome == "done":
            yield INVOICES.ok(note)
        elif records.kind_of(entry)[0] is NoteKind.UNDER_WAY:
            yield _under_way(moment, entry)
        else:
            yield INVOICES.failing(
                Message("are not written: %(note)s", note=note), since_s=moment.began_s(entry.at_s)
            )


def check_held_readings(moment: CheckMoment, records: Records) -> Iterator[Check]:
    """Yield a warning while readings wait for a clerk."""
    homes = {each.home for each in records.held_days()}
    homes.update(each.home for each in awaited_files(moment.town, records))
    if named := sorted(homes - {""}):
        yield HELD_READINGS.warning(Message("readings of %(homes)s wait for a clerk", homes=some_of(named)))
    elif homes:
        yield HELD_READINGS.warning(Message("no reading is estimated while a meter file is refused"))


def check_late_corrections(moment: CheckMoment, records: Records) -> Iterator[Check]:
    """Yield a warning while late corrections wait for a clerk, unless the market writes no invoices."""
    if (moment.town.path / CUSTOMERS).is_file() and (
        warnings := waiting_warnings(records.open_corrections())
    ):
        yield LATE_CORRECTIONS.warning(join_messages(warnings))


def check_invoice_run(moment: CheckMoment) -> Iterator[Check]:
    """Yield a warning if an invoice run has been unfinished for too long.

    This needs its own check, because a run that a clerk has started has no entry in the journal.
    """
    with suppress(FileNotFoundError, BillingError):  # the next run will report a damaged file
        begun_s = int((moment.town.invoices / LAST_RUN).stat().st_mtime)
        if moment.now_s - begun_s >= STUCK_S and (run := unfinished_run(moment.town, moment.cache)):
            yield INVOICE_RUN.warning(
                Message("the run of %(day)s is not finished", day=run.today), since_s=begun_s + STUCK_S
            )


def _under_way(moment: CheckMoment, entry: Entry) -> Check:
    if moment.market_s - entry.at_s < STUCK_S:
        return INVOICES.ok(UNDER_WAY)
    remedy = later(
        "After a stop, wait while the service writes the rest. If no new invoice appears, restart it."
    )
    return INVOICES.warning(
        Message("are late, and are being written"),
        since_s=moment.began_s(entry.at_s + STUCK_S),
        remedy=remedy,
    )


def _failure(moment: CheckMoment, failing: FailingDuty) -> Message:
    duty, time = failing.duty.label, moment.shown(failing.first_s)
    if failing.times == 1:
        return Message("%(duty)s, at %(time)s: %(reason)s", duty=duty, time=time, reason=failing.reason)
    return Message(
        "%(duty)s, %(count)s times from %(time)s on: %(reason)s",
        duty=duty,
        count=failing.times,
        time=time,
        reason=failing.reason,
    )


def _duties(moment: CheckMoment, last: Entry, failing: Sequence[FailingDuty]) -> Check:
    if failing:
        failures = join_messages(_failure(moment, each) for each in failing)
        return DUTIES.failing(failures, since_s=moment.began_s(min(each.first_s for each in failing)))
    slot_s = moment.town.settings.slot_s
    sentence = Message("the last was that of %(time)s", time=moment.shown(last.at_s))
    late_s = moment.market_s - last.at_s - slot_s
    if not moment.is_served or late_s < LATE_SLOTS * slot_s:
        return DUTIES.ok(sentence)
    state = State.WARNING if late_s < STUCK_S else State.FAILING
    remedy = later(
        "After a stop, wait while the service catches up. If nothing else fails and it does not, restart it."
    )
    return DUTIES.found(
        state, Message("are late: %(last)s", last=sentence), since_s=last.at_s + slot_s, remedy=remedy
    )


def check_days(
    moment: CheckMoment, records: Records, views: Views, homes: Sequence[Household]
) -> Iterator[Check]:
    """Yield the checks for days that were not opened, for missing readings, and for missing bills."""
    settings, today = moment.town.settings, moment.today
    first = today - timedelta(days=CORRECTION_DAYS - 1)
    end = today + timedelta(days=2)
    totals = views.totals(settings.slots_of(first).start, settings.slots_of(end).start)
    billed = {moment.day(each.slot_start_s): each.billed_homes for each in totals}
    if moment.last is None:
        return
    vote = _missing_vote(moment.town)
    if not billed:  # the market has never opened a day, or not for a long time
        noted = read_next(moment.town) if moment.town.mode.opens_days_ahead else None
        if noted is not None and noted.last_opened <= today:
            yield _opened(moment.town, [today + timedelta(days=1)], today, vote)
        return
    days = [min(billed) + timedelta(days=more) for more in range((end - min(billed)).days)]
    yield _opened(moment.town, [day for day in days if day not in billed], today, vote)
    last_bills = records.last_of(Duty.BILL)
    until_s = max(moment.market_s - BILLING_S, 0 if last_bills is None else last_bills.at_s)
    due = {day: count for day, count in billed.items() if _due_s(moment, day) <= until_s}
    changes = records.reading_changes(before_s=settings.slots_of(today).start)
    inputs = today, due, changes, records.due_days(), load_incomplete_days(moment.town)
    yield from moment.cache.of_homes("days", inputs, lambda: list(_due_days(moment, records, homes, due)))


def _due_days(
    moment: CheckMoment, records: Records, homes: Sequence[Household], billed: Mapping[date, int]
) -> Iterator[Check]:
    """Yield the checks for missing readings and bills, given the number of bills of each day that is due."""
    today = moment.today
    unbilled = {
        day: lacking
        for day, count in billed.items()
        if (lacking := sum(each.takes_part(day) for each in homes) - count) > 0
    }
    yield _readings(moment, records, homes, sorted(unbilled))
    waiting = [day for day in completed_days(moment.town, records) if day in unbilled]
    unbilled = {day: lacking for day, lacking in unbilled.items() if day not in waiting}
    if not unbilled:
        next_up = Message(
            "the readings of %(days)s are complete now, and are billed next", days=some_of(waiting)
        )
        yield BILLS.ok(next_up if waiting else Message("every day that is due is billed"))
        return
    is_urgent = any(not billed[day] or (today - day).days > LATE_DAYS for day in unbilled)
    counts = [
        Message("%(day)s (%(count)s of %(homes)s homes)", day=day, count=count, homes=count + billed[day])
        for day, count in sorted(unbilled.items())
    ]
    state = State.FAILING if is_urgent else State.WARNING
    since_s = moment.began_s(_due_s(moment, min(unbilled)))
    yield BILLS.found(state, Message("not billed: %(days)s", days=some_of(counts)), since_s=since_s)


def _due_s(moment: CheckMoment, day: date) -> int:
    settings = moment.town.settings
    return moment_s(day + timedelta(days=1), settings.day.bills, settings)


def _missing_vote(town: Town) -> Message | None:
    """Return the vote that keeps new days closed. A market's own ledger takes up new rules by itself."""
    noted = read_next(town) if town.settings.ledger.gateways else None
    return None if noted is None else missing_vote(noted.rules_version)


def _opened(town: Town, not_open: Sequence[date], today: date, vote: Message | None) -> Check:
    if vote:
        return DAYS.failing(vote, remedy=VOTE_FOR_RULES)
    closed = until_last_day(town, not_open)
    if not_open and not closed:
        return DAYS.ok(
            Message("the market opens no more days, because your organisation leaves the consortium")
        )
    if not closed:
        return DAYS.ok(Message("the market is open tomorrow, and has missed no day"))
    if closed[-1] > today:
        return DAYS.failing(Message("the market is not open on %(days)s", days=some_of(closed)))
    remedy = later(
        "Import the readings of these days. The next morning opens and bills those that no invoice has."
    )
    return DAYS.warning(Message("the market was closed on %(days)s", days=some_of(closed)), remedy=remedy)


def _readings(
    moment: CheckMoment, records: Records, homes: Sequence[Household], unbilled: Sequence[date]
) -> Check:
    """Check the readings of only the newest unbilled days; all days of all homes would take seconds."""
    missing = {day: _undelivered(moment.town, records, day) for day in unbilled[-LATE_DAYS:]}
    days = [day for day, lacking in missing.items() if lacking]
    estimated = estimated_days(moment.town, records, moment.today)
    estimated_on = sorted({day for each in estimated.values() for day in each})
    if not days and not estimated_on:
        return READINGS.ok(Message("none are missing of the newest days"))
    meters = sorted({"/".join(each.meters) for lacking in missing.values() for each in lacking})
    silent = sorted("/".join(each.meters) for each in homes if each.home in estimated)
    problems = (
        [Message("no readings of %(meters)s on %(days)s", meters=some_of(meters), days=some_of(days))]
        if days
        else []
    )
    problems += (
        [Message("%(meters)s estimated on %(days)s", meters=some_of(silent), days=some_of(estimated_on))]
        if estimated_on
        else []
    )
    due_s = _due_s(moment, min([*days, *estimated_on]))
    return READINGS.warning(join_messages(problems), since_s=moment.began_s(due_s))


def _undelivered(town: Town, records: Records, day: date) -> list[Household]:
    """Return the homes that lack a day's readings, except those whose readings only wait for a clerk."""
    slots = town.settings.slots_of(day)
    sources = Source.HELD, Source.SPREAD
    held = {each.home for source in sources for each in records.held_days(slots.start, slots.stop, source)}
    return [each for each in readings_of(town, records, day).missing if each.home not in held]
