"""The health check for notices that have not been sent to their customers.

Without this check, a clerk could hide a change by never posting its letter.
"""

from collections.abc import Iterator
from typing import Final

from market.service.health.moment import CheckMoment, some_of
from market.storage.records import Records
from market.storage.records.change_log import NoticeState
from wattloom import DAY_S
from wattloom.health import Check, CheckDefinition, Part
from wattloom.messages import Message, Remedy

LATE_DAYS: Final = 7

NOTICES: Final = CheckDefinition(
    Part.MARKET,
    "notices",
    "The homes named: their customers do not know of a new IBAN, a first sign-in or an erasure.",
    "Post the letters that wait on the page Changes, and tick them off; or see `wattloom market changes`.",
    task=Remedy("post the waiting letters, and tick them off", page="office.changes.show"),
)


def check_notices(moment: CheckMoment, records: Records) -> Iterator[Check]:
    """Yield a check that warns of overdue notice letters. Yield nothing if no letter is pending."""
    with records.change_log() as log:
        waiting = log.notices([NoticeState.TO_POST])
    now_s = moment.market_s if moment.town.is_simulated else moment.now_s
    if late := sorted({each.home for each in waiting if now_s - each.at_s > LATE_DAYS * DAY_S}):
        yield NOTICES.warning(
            Message(
                "letters have waited for over %(days)s days: %(homes)s", days=LATE_DAYS, homes=some_of(late)
            )
        )
    elif waiting:
        yield NOTICES.ok(Message("no letter is late"))
