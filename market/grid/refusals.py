"""The ledger's refusals of a grid operator's requests, as messages with their remedies."""

import re
from typing import Final

from chaincode.accounts.errors import InsufficientFunds
from chaincode.api import Forbidden, NotFound
from chaincode.metering.errors import Archived
from chaincode.services.errors import EventTooLate, NoBaselines, ServicesFull
from market.units import NANO
from network.client import Refused
from wattloom.messages import Message, Remedy, figure, message_of

MISSING: Final = {
    "transactive:group": Message("there is no such group; name its homes with wattloom grid group"),
    "accounts:account": Message(
        "the grid operator has no account yet; the utility opens it: wattloom grid fund"
    ),
    "services:programme": Message("there is no open programme of this name; see wattloom grid status"),
    "services:event": Message("the programme has no event with this start; see wattloom grid status"),
    "services:promise": Message("the home has no part in this event"),
    "services:member": Message("the home has not opted in to this programme"),
}
"""What it means that the ledger lacks a record, by the kind of its key."""


def explain(refusal: Refused) -> Message:
    """Return why the ledger has refused a request, and what to do, from the refusal's code and fields."""
    details = refusal.details
    match refusal.code:
        case Archived.code:
            return Message(
                "the homes' parts in this event have left the ledger; ask the utility, whose records "
                "keep them"
            )
        case InsufficientFunds.code:
            needed, free = (figure(int(details[name]) / NANO, ".2f") for name in ("needed_nano", "free_nano"))
            return Message(
                "this needs %(needed)s, and %(free)s is free; the utility adds money: wattloom grid fund",
                needed=needed,
                free=free,
            )
        case Forbidden.code:
            return Message(
                "this needs %(key)s; sign with that key, which --as names",
                key=_reason(str(details["needed"])),
            )
        case NotFound.code:
            return _missing(str(details.get("key", ""))) or message_of(refusal)
        case EventTooLate.code:
            return Message("too late: %(reason)s", reason=_reason(str(details["reason"])))
        case NoBaselines.code:
            return Message(
                "%(organisation)s has no recent baselines: its market service fixes them within one "
                "slot after a programme is opened, so let it run and try again",
                organisation=details["organisation"],
            )
    if refusal.code == ServicesFull.code and details["what"] == "open events":
        return Message("there are %(count)s open events, which is the limit", count=details["limit"])
    return _reason(str(details["reason"])) if "reason" in details else message_of(refusal)


def _missing(key: str) -> Message | None:
    kind = key.partition("/")[0]
    if kind == "registry:home":
        return Message(
            "%(home)s: is no home of this market; ask the utility for its homes' names",
            home=key.rpartition("/")[2],
        )
    return MISSING.get(kind)


def _reason(stated: str) -> Message:
    """Return the message for one of the contracts' fixed texts, which hold at most one number."""
    number = "".join(re.findall("[0-9]+", stated))
    known = (each for each in known_reasons(number) if each.fill(each.sentence, str, str) == stated)
    return next(known, message_of(stated))


def known_reasons(number: str) -> list[Message]:
    """Return the contracts' reasons for refusing what the console can send; these texts never change."""
    return [
        Message(
            "the programme gives homes %(minutes)s minutes of notice",
            minutes=number,
            remedy=Remedy("choose a later start"),
        ),
        Message(
            "the programme has another event at that time",
            remedy=Remedy("choose another time, or cancel that event"),
        ),
        Message("all windows are over", remedy=Remedy("choose an end that lies ahead")),
        Message("leave one slot between test and call", remedy=Remedy("call again when the test is over")),
        Message("the grid operator that has opened the programme"),
        Message("an event of this programme lasts at most %(minutes)s minutes", minutes=number),
        Message("the utility has not opened this day: announce it later"),
        Message("an event ends with its day: announce a second one from midnight"),
        Message("an event is made of whole slots of %(minutes)s minutes", minutes=number),
        Message("the programme's calls are shorter than %(minutes)s minutes", minutes=number),
        Message("promises are firm from %(minutes)s minutes before the event", minutes=number),
        Message("only reserve is called; demand response is delivered as announced"),
        Message("reserve is called once its promises are firm"),
        Message("a call is made over %(seconds)s seconds before its first slot begins", seconds=number),
        Message("a call lies within its event"),
        Message("a call is made of whole slots of %(minutes)s minutes", minutes=number),
        Message("this call lasts at most %(minutes)s minutes", minutes=number),
        Message("an event has one test and then one call at most"),
        Message("each window must end after its start, and before the next begins"),
        Message("a group has at most %(count)s windows to come", count=number),
    ]
