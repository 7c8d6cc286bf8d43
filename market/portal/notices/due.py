"""Find the notices that are due for a home. They contain no amounts or readings, which need a sign-in."""

from collections.abc import Callable, Iterator
from datetime import timedelta
from statistics import median
from typing import Final, NamedTuple

from flask import url_for

from market.billing.bank.order_lookup import orders_since
from market.billing.bank.renewing import is_announced
from market.billing.invoicing.documents import invoices_of
from market.households.appliances import RunStage
from market.households.consent import Purpose
from market.households.readings import Source
from market.portal.context import Portal
from market.portal.formats import clock, month_name, weekday
from market.portal.language import gettext
from market.portal.market_kind import coming_change, coming_rule, order_terms
from market.portal.today.wording import SILENT_S
from market.users.subscriptions import Subscription, Topic
from wattloom import DAY_S

FRESH_S: Final = 7 * DAY_S
"""Maximum age of an event that still causes a notice, s."""

CORRECTED_S: Final = 70 * DAY_S
"""Maximum age of the day that a newly made or corrected bill is for, s."""

USUAL_DAYS, FEWEST_DAYS = 14, 5
UNUSUAL_TIMES, UNUSUAL_WH = 2, 3_000
"""A day is unusual at twice or half the median of the days before, if that makes 3 kWh or more."""

METER_SILENT_S: Final = 3 * DAY_S
"""Meter files usually arrive a day or two late."""


class MailNotice(NamedTuple):
    """One message; `key` identifies it across runs, and `at_s` is when it became due."""

    key: str
    at_s: int
    subject: str
    text: str
    path: str


def due_notices(portal: Portal, wish: Subscription, now_s: int) -> list[MailNotice]:
    """Return the notices for a subscription's topics, sent or not, in the language of the request."""
    found = [notice for topic in wish.topics for notice in FINDERS[topic](portal, wish.home, now_s)]
    found += _change_of_kind(portal, wish.home, now_s)
    found += _change_of_rule(portal, wish.home, now_s)
    return [each for each in found if each.at_s >= max(wish.since_s, now_s - FRESH_S)]


def _change_of_kind(portal: Portal, home: str, now_s: int) -> Iterator[MailNotice]:
    """Yield a notice before the market changes its kind. It needs no topic, because all bills change."""
    change = coming_change(portal)
    household = portal.records.household(home)
    if change is None or household is None or not household.takes_part(change.day):
        return
    if change.to_peer_to_peer:
        sentences = [
            gettext("From that day on, neighbours no longer share their surplus, and there is no rebate."),
            *order_terms(home),
            gettext("Choose whether your agent may place orders:"),
        ]
    else:
        sentences = [
            gettext(
                "From that day on, neighbours share their surplus after delivery. You then get a rebate "
                "without any orders."
            ),
            gettext("Check whether your agent should still place orders:"),
        ]
    yield MailNotice(
        f"kind/{change.day}",
        now_s,
        gettext("Your market changes on %(day)s", day=weekday(change.day)),
        "\n\n".join(sentences),
        url_for("home.show", _anchor="orders"),
    )


def _change_of_rule(portal: Portal, home: str, now_s: int) -> Iterator[MailNotice]:
    """Yield a notice before missed trades are settled differently. It needs no topic either."""
    change = coming_rule(portal)
    household = portal.records.household(home)
    if change is None or household is None or not household.takes_part(change.day):
        return
    yield MailNotice(
        f"rule/{change.day}",
        now_s,
        gettext("Your market changes on %(day)s", day=weekday(change.day)),
        "\n\n".join([change.explanation, gettext("Choose whether your agent may place orders:")]),
        url_for("home.show", _anchor="orders"),
    )


def _bills(portal: Portal, home: str, now_s: int) -> Iterator[MailNotice]:
    party = portal.town.party(home)
    for bill in portal.views.bills(party, now_s - CORRECTED_S, now_s):
        if bill.billed.at_s >= now_s - FRESH_S:
            day = portal.local(bill.slot_start_s).date()
            yield MailNotice(
                f"bill/{day}",
                min(each.billed.at_s for each in portal.views.bill_versions(party, bill.slot_start_s)),
                gettext("Your bill for %(day)s is ready", day=weekday(day)),
                gettext("See what your energy cost:"),
                url_for("money.day", day=day),
            )


def _invoices(portal: Portal, home: str, now_s: int) -> Iterator[MailNotice]:
    folder = portal.town.invoices
    issued = {each.number: each for each in invoices_of(folder, home)}
    for order in orders_since(folder, portal.local(now_s - FRESH_S - DAY_S).date()):
        if order.cents > 0 and order.number in issued and not is_announced(order, issued[order.number]):
            month = month_name(issued[order.number].first)
            yield MailNotice(
                f"debit/{order.end_to_end_id}/{order.day}",
                portal.slots_of(order.ordered_on).stop,
                gettext("We collect your invoice for %(month)s again", month=month)
                if order.attempt > 1
                else gettext("The direct debit of your invoice for %(month)s has changed", month=month),
                gettext("See the amount and the day:"),
                url_for("money.show"),
            )
    for invoice in issued.values():
        yield MailNotice(
            f"invoice/{invoice.number}",
            portal.slots_of(invoice.issued_on).stop,
            gettext("Your invoice for %(month)s is ready", month=month_name(invoice.first))
            if len(invoice.months) == 1
            else gettext("Your invoice %(number)s is ready", number=invoice.printed_number),
            gettext("See what your energy cost:")
            if invoice.months
            else gettext("See the amount and the day:"),
            url_for("money.show"),
        )


def _failed_starts(portal: Portal, home: str, now_s: int) -> Iterator[MailNotice]:
    """Yield a notice for each appliance that has not started, or may not have."""
    for run in (each.as_of(now_s) for each in portal.records.appliance_runs([home]).get(home, ())):
        if run.stage in (RunStage.UNKNOWN, RunStage.ALREADY_ON, RunStage.MISSED):
            yield MailNotice(
                f"appliance/{run.appliance.kind}/{run.pressed_s}",
                run.ready_by_s if run.stage is RunStage.MISSED else run.expected_start_s,
                gettext("An appliance may not have started"),
                gettext("See what has happened, and check the appliance:"),
                url_for("appliances.show"),
            )


def _silence(portal: Portal, home: str, now_s: int) -> Iterator[MailNotice]:
    """Yield one notice per outage of a home's device telemetry or meter readings, and per failed start."""
    yield from _failed_starts(portal, home, now_s)
    plan = portal.records.plans(home).get(home)
    household = portal.records.household(home)
    if plan is None or household is None or not household.takes_part(portal.local(now_s).date()):
        return
    for source, patience_s, subject in (
        (Source.LIVE, SILENT_S, gettext("Your home's devices do not answer")),
        (Source.METER, METER_SILENT_S, gettext("Your meter's readings are missing")),
    ):
        if source is Source.LIVE and not household.allows(Purpose.DEVICES):
            continue
        if days := portal.records.readings(now_s - 2 * FRESH_S, now_s, source=source, home=home):
            heard_s = max(days) + len(days[max(days)][home].net_wh) * portal.town.settings.slot_s
            # The service was running: its own downtime is not the home's silence.
            if plan.from_s >= heard_s + patience_s:
                text = gettext(
                    "Nothing has come since %(day)s, %(time)s. Check the connection, or tell your utility.",
                    day=weekday(portal.local(heard_s).date()),
                    time=clock(heard_s),
                )
                yield MailNotice(
                    f"{source}/{heard_s}", heard_s + patience_s, subject, text, url_for("today.show")
                )


def _unusual(portal: Portal, home: str, now_s: int) -> Iterator[MailNotice]:
    """Yield a notice if yesterday's use was unusual, judged by device data or else by the meter."""
    day = portal.local(now_s).date() - timedelta(days=1)
    slots = portal.slots_of(day)
    for source in (Source.LIVE, Source.METER):
        days = portal.records.readings(slots.start - USUAL_DAYS * DAY_S, slots.stop, source=source, home=home)
        used_wh = {
            start_s: sum(max(wh, 0) for wh in each.load_wh or each.net_wh)
            for start_s, readings in days.items()
            if not (each := readings[home]).missing
            and len(each.net_wh) == len(portal.slots_of(portal.local(start_s).date()))
        }
        if (last_wh := used_wh.pop(slots.start, None)) is None or len(used_wh) < FEWEST_DAYS:
            continue
        low, high = sorted((last_wh, median(used_wh.values())))
        if high >= UNUSUAL_TIMES * low and high - low >= UNUSUAL_WH:
            yield MailNotice(
                f"unusual/{day}",
                slots.stop,
                gettext("%(day)s was an unusual day", day=weekday(day)),
                gettext("Your home's use was far from that of the days before. Compare them:"),
                url_for("history.show", first=day),
            )
        return


FINDERS: Final[dict[Topic, Callable[[Portal, str, int], Iterator[MailNotice]]]] = {
    Topic.INVOICE: _invoices,
    Topic.BILL: _bills,
    Topic.SILENCE: _silence,
    Topic.UNUSUAL: _unusual,
}
