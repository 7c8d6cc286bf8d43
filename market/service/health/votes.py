"""Check whether the members have voted for a value to which this market cannot adapt."""

from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Final, NamedTuple

import numpy as np

from chaincode.api import NotFound
from chaincode.existence.records import Epoch, EpochRef
from chaincode.governance.messages import PageRequest, Parameters, Proposal, SetParameters, Status
from chaincode.governance.parameters import values_of
from market.service.health.moment import CheckMoment, all_of
from market.service.order_books import read_book
from market.storage.agenda import AHEAD, Duty, NoteKind, moment_s
from market.tariffs.tariff import Tariff, TariffError
from network.client import Client, Refused, list_all
from network.consortium.parameter_risks import LONGEST_GATE_S, RECEIPT_RISKS, USUAL_EXISTENCE, USUAL_MARKET
from network.consortium.parameter_votes import present_parameters
from wattloom import DAY_S
from wattloom.health import Check, CheckDefinition, Part
from wattloom.messages import Message, join_messages, prefixed

VOTES: Final = CheckDefinition(
    Part.MARKET,
    "votes",
    "All homes: the part of the market that the check names has stopped, or soon will.",
    "Propose another value with `wattloom network propose`. The market resumes by itself once it passes.",
)


class Conflict(NamedTuple):
    """Parameters, such as `market.hold_s`, and what their values do to this market."""

    names: tuple[str, ...]
    effect: Message


def check_votes(moment: CheckMoment, client: Client) -> Check:
    """Return the check of the ledger's parameters, which names the vote behind each conflict."""
    present = present_parameters(client)
    conflicts = [
        *_price_conflicts(moment, present.market.highest_price_cap_nano_per_wh),
        *_gate_conflicts(moment, client, present.market.gate_closure_s),
        *_receipt_conflicts(moment, client, present),
    ]
    if not conflicts:
        return VOTES.ok(Message("the market can work with the values that the members have set"))
    proposals = list_all(client, "governance:list_proposals", PageRequest(limit=50), Proposal)
    executed = [each for each in proposals if each.status is Status.EXECUTED]
    executed.sort(key=lambda each: each.closed_at_s)
    values = values_of(present)
    sentences = []
    for conflict in conflicts:
        origins = [_origin(executed, name, values[name]) for name in conflict.names]
        sentences.append(prefixed(all_of(origins), conflict.effect))
    return VOTES.failing(join_messages(sentences))


def _origin(executed: Sequence[Proposal], name: str, value: int) -> Message:
    """Say which value a parameter has, and by which vote, if there was one."""
    number = None
    for proposal in executed:
        if isinstance(proposal.action, SetParameters) and name in (values := values_of(proposal.action)):
            number = (number or proposal.number) if values[name] == value else None
    if number is None:
        return Message("%(parameter)s is %(value)s", parameter=name, value=value)
    return Message(
        "%(parameter)s is %(value)s since the vote on proposal %(number)s",
        parameter=name,
        value=value,
        number=number,
    )


def _price_conflicts(moment: CheckMoment, highest: int) -> Iterator[Conflict]:
    if highest == USUAL_MARKET.highest_price_cap_nano_per_wh:
        return
    names = ("market.highest_price_cap_nano_per_wh",)
    try:
        tariffs = moment.town.tariff(), moment.town.stated_tariff()
        dearest = max(_dearest_price(tariff, moment.market_s) for tariff in tariffs)
    except TariffError:  # another check reports it
        return
    records = moment.records
    session = None if records is None else records.last_of(Duty.SESSION)
    if dearest > highest:
        yield Conflict(
            names,
            Message(
                "the tariff has a price of %(price)s, so the ledger refuses days and bills with it",
                price=dearest,
            ),
        )
    elif records and session and records.kind_of(session) == (NoteKind.PRICE_CAP, str(highest)):
        yield Conflict(names, Message("energy can be worth more to the homes, so they cannot plan together"))


def _dearest_price(tariff: Tariff, now_s: int) -> int:
    """Return the largest price of the days that are opened ahead, without its sign, nano per Wh."""
    starts = range(now_s, now_s + (AHEAD + 1) * DAY_S, 900)
    prices = tariff.prices_at(tariff.with_spot(None).nearest(starts))
    return int(np.abs([prices.utility, prices.feed_in, prices.neighbours]).max())


def _gate_conflicts(moment: CheckMoment, client: Client, gate_s: int) -> Iterator[Conflict]:
    settings = moment.town.settings
    if gate_s == 0 or not moment.town.mode.has_agents:
        return
    names = ("market.gate_closure_s",)
    if gate_s > LONGEST_GATE_S and read_book(client, settings.market_id) is None:
        yield Conflict(
            names, Message("order books open only with a gate of up to %(seconds)s s", seconds=LONGEST_GATE_S)
        )
    midnight_s = settings.slots_of(moment.today + timedelta(days=1)).start
    session_s = moment_s(moment.today, settings.day.session, settings)
    if settings.trading.coordination != "none" and session_s + gate_s >= midnight_s:
        yield Conflict(
            names,
            Message(
                "the session at %(time)s is too late, so homes cannot plan together",
                time=settings.day.session,
            ),
        )


def _receipt_conflicts(moment: CheckMoment, client: Client, present: Parameters) -> Iterator[Conflict]:
    rules = present.existence
    if rules == USUAL_EXISTENCE or moment.records is None:
        return
    meters = sum(meter.revoked_s is None for meter in moment.records.certified_meters())
    if not meters:
        return
    values = values_of(present)
    yield from (Conflict(risk.names, risk.effect) for risk in RECEIPT_RISKS if risk.is_met(values))
    if rules.trees < meters:
        yield Conflict(
            ("existence.trees",),
            Message("some of the %(count)s meters get no keys for private trades", count=meters),
        )
    witnesses = max(meters, _enlisted_meters(client))
    if rules.needed > max(witnesses, USUAL_EXISTENCE.needed):
        yield Conflict(
            ("existence.needed",),
            Message("there are only %(count)s witnesses, so private trades stop", count=witnesses),
        )


def _enlisted_meters(client: Client) -> int:
    """Return the number of all utilities' meters among which the last witnesses were drawn."""
    try:
        epoch = client.evaluate("existence:newest_epoch", None, Epoch)
        if not epoch.drawn and epoch.number > 1:
            epoch = client.evaluate("existence:read_epoch", EpochRef(number=epoch.number - 1), Epoch)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return 0
    return sum(epoch.places.values())
