"""Invite many homes at once: by e-mail where possible, otherwise through a CSV file for letters.

An invitation is stored before it is sent. It is withdrawn if sending has certainly failed, and logged
otherwise. A home therefore never gets two invitations unless a clerk asks for a new one, which cancels the
earlier link.

Residents whom a restore has locked get recovery links in the same way. These go to the home's customer, who
knows which of them still live there.
"""

import random
import re
from collections.abc import Callable, Collection, Mapping
from datetime import date
from enum import StrEnum

import msgspec
from msgspec.structs import replace

from market.billing.customers import Customer
from market.billing.wording import Wording
from market.local_time import local_time
from market.office.changes.change_log import command_user, follow_files, log_invitations
from market.office.customers.customer_cells import cells_of
from market.office.customers.home_table import write_table
from market.office.customers.lookup import customers_in_file, homes_customers
from market.office.homes.search import HomeState, state_of
from market.office.mail import MAX_UNANSWERED, MailError, MailRefused, NoMailServer, NotSent, connected, send
from market.portal.language import PORTAL
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject, LoggedChange
from market.storage.settings import MAIL_ADDRESS, MailSettings
from market.translation import translate
from market.users.user_accounts import INVITED_S, Accounts, Role
from wattloom.messages import Message, Text, message_of
from wattloom.processes import check_stop

LETTER_COLUMNS = (
    "home",
    "name",
    *(f"address_{line}" for line in range(1, 6)),
    "language",
    "link",
    "valid_until",
    "account",
)

NOT_TAKEN = (NotSent, MailRefused)
"""The errors that mean that an e-mail has certainly not been sent."""


class InvitationMethod(StrEnum):
    """The channel by which a home is invited, or the reason why it is not."""

    MAIL = "mail"
    LETTER = "letter"
    INVITED = "invited"
    HAS_ACCOUNT = "has-account"
    NO_CUSTOMER = "no-customer"


class Mailed(msgspec.Struct, frozen=True):
    """The result of sending invitations: the homes whose e-mail was sent, and the reason for each failure.

    `problem` is the error that stopped the remaining e-mails. `unsure` lists the failed homes whose e-mail
    may still have been sent; they count as invited.
    """

    sent: list[str]
    failed: dict[str, Text]
    problem: Text = ""
    unsure: list[str] = []


class Inviting:
    """Invites homes to the portal by e-mail or letter; `ways` groups the current homes by method.

    Parameters
    ----------
    url : the portal's public address
    now_s : the real time, by which links expire
    again_before_s : homes without an account whose invitation is older are invited again
    only : names of homes; empty: all
    by : for the log of changes; None: the user of this process
    """

    def __init__(
        self,
        town: Town,
        records: Records,
        accounts: Accounts,
        *,
        url: str,
        today: date,
        now_s: int,
        again_before_s: int = 0,
        only: Collection[str] = (),
        by: ChangeAuthor | None = None,
    ) -> None:
        self._records = records
        self._by = by or command_user()
        self._town = town
        self._accounts = accounts
        self._url = url.rstrip("/")
        self._now_s = now_s
        self._again_before_s = again_before_s
        self._customers = homes_customers(town, records)
        self.ways: dict[InvitationMethod, list[str]] = {way: [] for way in InvitationMethod}
        end_misaddressed(town, records, accounts, only)
        signed_up = accounts.homes_with_accounts()
        invited_s = accounts.invited_homes()
        self._locked = accounts.locked_residents(invited_since_s=max(again_before_s, now_s - INVITED_S))
        for household in records.households():
            if (
                state_of(household, today) is HomeState.LEFT
                or household.wants_erasure
                or (only and household.home not in only)
            ):
                continue
            is_locked = household.home in self._locked
            if household.home in signed_up and not is_locked:
                way = InvitationMethod.HAS_ACCOUNT
            elif not is_locked and invited_s.get(household.home, -1) >= again_before_s:
                way = InvitationMethod.INVITED
            elif (customer := self._customers.get(household.home)) is None:
                way = InvitationMethod.NO_CUSTOMER
            else:
                way = (
                    InvitationMethod.MAIL
                    if town.mail and re.match(MAIL_ADDRESS, customer.email)
                    else InvitationMethod.LETTER
                )
            self.ways[way].append(household.home)

    def send_mails(
        self, *, most: int | None = None, progress: Callable[[int], None] = lambda _: None, by: str = ""
    ) -> Mailed:
        """Send up to `most` e-mails; `progress` is called with the number sent so far.

        The links are cancelled if the account `by` is removed, because that account may have chosen the
        addresses.
        """
        settings = self._town.mail
        homes = self.ways[InvitationMethod.MAIL]
        mailed = Mailed([], {})
        if settings is None or not homes:
            return mailed
        # Choose at random, so that addresses that always fail cannot block the others.
        if most is not None and len(homes) > most:
            homes = sorted(random.sample(homes, most))
        written = customers_in_file(self._town)
        utility = written.utility.name if written else self._town.settings.organisation
        unanswered = 0
        for home in homes:
            check_stop()
            if unanswered == MAX_UNANSWERED:
                return replace(mailed, problem=Message("the mail server has ended the connection"))
            try:
                if self._send(settings, home, utility, by):
                    unanswered = 0
                    mailed.sent.append(home)
                    progress(len(mailed.sent))
            except NoMailServer as error:
                return replace(mailed, problem=message_of(error))
            except MailError as error:
                mailed.failed[home] = message_of(error)
                if not isinstance(error, NOT_TAKEN):
                    unanswered += 1
                    mailed.unsure.append(home)
        return mailed

    def letters(self, *, separator: str = ",", by: str = "") -> tuple[list[str], bytes]:
        """Invite the homes that get letters; return them, and a CSV file for the account `by` to print."""
        rows = [
            {f"address_{number}": line for number, line in enumerate(customer.address, 1)}
            | {"home": home, "name": customer.name, "language": customer.language.value}
            | {"link": link, "valid_until": str(self._last_day()), "account": account}
            for home in self.ways[InvitationMethod.LETTER]
            if (customer := self._customers[home])
            for account, link in self._links(home, by).items()
        ]
        homes = list(dict.fromkeys(row["home"] for row in rows))
        log_invitations(self._records, self._by, homes, InvitationMethod.LETTER.value)
        return homes, write_table(LETTER_COLUMNS, rows, separator=separator)

    def _send(self, settings: MailSettings, home: str, utility: str, by: str) -> bool:
        """Send one invitation; return False if somebody else has just invited the home. Raise `MailError`."""
        customer = self._customers[home]
        # One connection per message: after a failure it is unknown which messages were sent.
        with connected(settings, self._town.path) as server:
            if not (links := self._links(home, by)):
                return False
            subject, text = self._words(customer, utility, links)
            may_have_left = True
            try:
                send(server, sender=settings.sender, to=customer.email, subject=subject, text=text)
            except NOT_TAKEN:
                may_have_left = False
                for link in links.values():
                    self._accounts.withdraw_invitation(link.rpartition("/")[2])
                raise
            finally:
                if may_have_left:
                    way = InvitationMethod.MAIL.value
                    log_invitations(self._records, self._by, [home], way, email=customer.email)
        return True

    def _links(self, home: str, by: str) -> dict[str, str]:
        """Return a home's new links by the name of the locked account; the name of a new account is empty."""
        accounts, now_s = self._accounts, self._now_s
        locked = self._locked.get(home, ())
        codes = {name: accounts.invite(Role.HOME, home, now_s=now_s, account=name, by=by) for name in locked}
        if not locked and (
            code := accounts.invite_once(home, now_s=now_s, again_before_s=self._again_before_s, by=by)
        ):
            codes[""] = code
        return {name: f"{self._url}/welcome/{code}" for name, code in codes.items()}

    def _last_day(self) -> date:
        """Return the last day on which a link is valid all day."""
        return date.fromordinal(local_time(self._now_s + INVITED_S, self._town.settings.zone).toordinal() - 1)

    def _words(self, customer: Customer, utility: str, links: Mapping[str, str]) -> tuple[str, str]:
        def _(sentence: str, **values: object) -> str:
            return translate(PORTAL, customer.language.value, sentence, **values)

        last_day = Wording(customer.language, "").day(self._last_day())

        if "" in links:
            paragraphs = [
                _(
                    "%(utility)s invites you to its portal, which shows your energy and your bills.",
                    utility=utility,
                ),
                _("Choose how you sign in here:") + f"\n{links['']}",
                _("The link works once, until %(day)s. Do not pass it on.", day=last_day),
            ]
        else:
            paragraphs = [
                _(
                    "%(utility)s has restored its portal from a backup, so these accounts of your home need "
                    "a new password:",
                    utility=utility,
                ),
                *(f"{name}\n{link}" for name, link in links.items()),
                _(
                    "Each link works once, until %(day)s. Pass it on only to somebody who should still see "
                    "your home.",
                    day=last_day,
                ),
            ]
        paragraphs.insert(0, _("Hello %(name)s,", name=customer.name))
        subject = _("Your invitation from %(utility)s", utility=" ".join(utility.split()))
        return subject, "\n\n".join(paragraphs) + "\n"


def end_misaddressed(town: Town, records: Records, accounts: Accounts, only: Collection[str] = ()) -> None:
    """Cancel invitations that were sent to an e-mail address that is no longer the customer's.

    If `only` is not empty, only those homes are checked.
    """
    follow_files(town, records)  # the service may not be running
    if not (homes := [home for home in accounts.invited_homes() if not only or home in only]):
        return
    with records.change_log() as log:
        # The last valid content, even if the file now has a mistake.
        in_file = log.seen(ChangeSubject.CUSTOMER)
        mailed = {home: found for home in homes if (found := _last_mail(log.entries(home=home)))}
    stored = records.customers(homes[0]) if len(homes) == 1 else records.customers()
    for home, (address, at_s) in mailed.items():
        customer = cells_of(stored[home]) if home in stored else in_file.get(home, {})
        if address != customer.get("email"):
            accounts.withdraw_invitations(home, made_until_s=at_s)


def _last_mail(entries: list[LoggedChange]) -> tuple[str, int] | None:
    """Return the address and time of a home's newest invitation, or None unless it was sent by e-mail."""
    for entry in entries:
        values = {each.column: each.after for each in entry.fields}
        if entry.subject is ChangeSubject.INVITATION and values.get("way") in set(InvitationMethod):
            return (values.get("email", ""), entry.at_s) if values["way"] == InvitationMethod.MAIL else None
    return None
