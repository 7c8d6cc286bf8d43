"""Notices that tell a customer of a new IBAN, a first sign-in or an erasure: by e-mail, or else by letter.

Whoever changes an IBAN can first change where the notice goes. So it also goes to each address that the
customer has had lately. It is stored with the change, and a crash may send it twice but never loses it.
"""

import re
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from datetime import date
from typing import Final

from market.billing.bills.key import BillingError
from market.billing.customers import Language
from market.billing.letters.texts import change_text
from market.billing.wording import Wording
from market.office.customers.home_table import write_table
from market.office.customers.lookup import customers_in_file, sender_name
from market.office.mail import MailDeclined, MailError, NoMailServer, NotSent, connected, send
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import (
    ChangeAuthor,
    ChangeLog,
    ChangeNotice,
    ChangeSubject,
    FieldChange,
    LoggedChange,
    NoticeState,
)
from market.storage.settings import MAIL_ADDRESS
from wattloom import DAY_S
from wattloom.processes import check_stop

FORMER_S: Final = 90 * DAY_S
"""How long a customer's former address still receives notices, s."""

GIVE_UP_S: Final = 3 * DAY_S
"""If a notice's e-mail could not be sent within this time, it is sent as a letter instead, s."""

SHOWN_DIGITS: Final = 4
"""Number of an IBAN's digits that a notice shows. A former address must not learn the whole IBAN."""

LETTER_COLUMNS: Final = ("notice", "home", "name", "address", "language", "subject", "text")


def plan_notices(
    town: Town, log: ChangeLog, entry: LoggedChange, customer: Mapping[str, str], last_day: date | None = None
) -> None:
    """Queue the notices of a logged change. `customer` has the new data; `last_day` is set for an erasure."""
    iban = next((each.after for each in entry.fields if each.column == "iban"), "")
    simulated_s = log.last_duty_s() if town.is_simulated else None
    notices: dict[tuple[str, str], ChangeNotice] = {}
    for form in _recent_forms(log, entry, customer):
        email = form["email"] if town.mail and re.match(MAIL_ADDRESS, form["email"]) else ""
        notices[email.casefold(), form["address"]] = ChangeNotice(
            home=entry.home,
            state=NoticeState.TO_MAIL if email else NoticeState.TO_POST,
            change=entry.number,
            at_s=simulated_s or entry.at_s,
            iban_end=iban[-SHOWN_DIGITS:],
            name=form["name"],
            address=form["address"],
            email=email,
            language=form["language"],
            last_day=last_day,
        )
    log.add_notices(notices.values())


def _recent_forms(log: ChangeLog, entry: LoggedChange, now: Mapping[str, str]) -> Iterator[Mapping[str, str]]:
    """Yield a customer's current data, and then the data as it was before each recent change."""
    if now.get("name"):
        yield now
    for earlier in log.entries(home=entry.home):
        if earlier.subject is ChangeSubject.CUSTOMER and earlier.at_s >= entry.at_s - FORMER_S:
            now = {"address": "", "email": "", **now} | {it.column: it.before for it in earlier.fields}
            if now.get("name"):
                yield now


def send_notices(town: Town, records: Records, *, now_s: int) -> None:
    """Send the pending notices by e-mail.

    If an e-mail fails permanently, the notice is sent as a letter to each of its postal addresses instead.

    Raises
    ------
    NotSent : some notices are still pending
    """
    by_email: dict[tuple[int, str], list[ChangeNotice]] = {}
    with records.change_log() as log:
        for notice in log.notices([NoticeState.TO_MAIL]):
            by_email.setdefault((notice.change, notice.email.casefold()), []).append(notice)
    deferred = None
    for notices in by_email.values():
        check_stop()
        try:
            state = _send(town, notices[0], now_s)
        except NoMailServer:
            raise
        except NotSent as error:
            deferred = error
            continue
        with records.transaction() as transaction:
            for notice in notices:
                transaction.log.set_state(notice, state)
    if deferred is not None:
        raise deferred


def _send(town: Town, notice: ChangeNotice, now_s: int) -> NoticeState:
    if (settings := town.mail) is None:
        return NoticeState.TO_POST
    subject, text = _words(town, notice)
    try:
        with connected(settings, town.path) as server:
            send(server, sender=settings.sender, to=notice.email, subject=subject, text=text)
    except NotSent as error:
        if isinstance(error, MailDeclined) or now_s - notice.at_s > GIVE_UP_S:
            return NoticeState.TO_POST
        raise
    except MailError:
        return NoticeState.TO_POST
    return NoticeState.MAILED


def letters_table(town: Town, records: Records, *, separator: str = ",") -> bytes:
    """Return the notices that wait for a letter, as a CSV file for a mail merge."""
    with records.change_log() as log:
        waiting = log.notices([NoticeState.TO_POST])
    cells = ((str(it.number), it.home, it.name, it.address, it.language, *_words(town, it)) for it in waiting)
    rows = (dict(zip(LETTER_COLUMNS, each, strict=True)) for each in cells)
    return write_table(LETTER_COLUMNS, rows, separator=separator)


def mark_posted(records: Records, numbers: Collection[int], by: ChangeAuthor) -> None:
    """Log that the letters of notices have been posted, all or none. May raise `BillingError`."""
    with records.transaction() as transaction:
        log = transaction.log
        waiting = {each.number: each for each in log.notices([NoticeState.TO_POST])}
        for number in sorted(set(numbers)):
            if (notice := waiting.get(number)) is None:
                raise BillingError(
                    "notice %(number)s: waits for no letter; look at the list again", number=number
                )
            log.set_state(notice, NoticeState.POSTED)
            fields = (FieldChange("address", "", notice.address),)
            subject = ChangeSubject.LETTER
            now_s = int(time.time())
            log.add([LoggedChange(at_s=now_s, by=by, subject=subject, home=notice.home, fields=fields)])


def _words(town: Town, notice: ChangeNotice) -> tuple[str, str]:
    sender = [town.settings.organisation]
    words = Wording(Language(notice.language), "")
    with suppress(BillingError):  # a mistake in the file must not hold a warning up
        if written := customers_in_file(town):
            sender = [written.utility.name, *written.utility.address, written.utility.contact]
            words = Wording.of(written.utility, words.language)
    sender[0] = sender_name(town, sender[0])
    day = town.settings.calendar.day(notice.at_s)
    return change_text(notice.name, day, notice.iban_end, sender, words, last_day=notice.last_day)
