"""Send each notice at most once: it is recorded first, and retried only if it was certainly not sent."""

import threading
import time
from typing import Final

from flask import Flask, url_for

from market.office.mail import MailDeclined, NoMailServer, NotSent, connected, send
from market.portal.context import Portal
from market.portal.language import gettext
from market.portal.notices.due import FRESH_S, due_notices
from market.portal.notices.voters import tell_voters
from market.storage.settings import MailSettings
from market.users.subscriptions import Subscription
from wattloom.errors import WattloomError
from wattloom.health import Part, State
from wattloom.logs import log
from wattloom.supervision import Task

PAUSE_S: Final = 600

NOTICES: Final = Task(
    Part.PORTAL,
    "notices",
    "People who have chosen notices: their e-mail waits.",
    "See that the server under [mail] in market.toml runs and takes the password. Notices then leave.",
    does="the mail server answers, and due notices are sent",
    fails_as=State.WARNING,
)


def keep_sending(app: Flask, portal: Portal, url: str) -> None:
    """Send due notices in the background every `PAUSE_S`, from when the market has a mail server."""

    def send_round() -> None:
        if (mail := portal.town.mail) is None:
            return
        with connected(mail, portal.town.path):  # so a server that is away shows before a notice needs it
            pass
        send_due(app, portal, mail, url)
        tell_voters(app, portal, mail, url)

    def start() -> None:
        while portal.town.mail is None:  # until then, the health checks do not list this task
            time.sleep(PAUSE_S)
        portal.tasks.repeat_in_thread(NOTICES, send_round, every_s=PAUSE_S)

    threading.Thread(target=start, name="mail-set-up", daemon=True).start()


def send_due(app: Flask, portal: Portal, mail: MailSettings, url: str) -> None:
    """E-mail all due notices to confirmed subscribers, with links to `url`. May raise `NoMailServer`."""
    now_s = int(portal.now_s())
    portal.accounts.notices.forget_sent(before_s=now_s - 2 * FRESH_S)
    for wish in portal.accounts.notices.confirmed():
        with app.test_request_context(base_url=url, headers={"Accept-Language": wish.language}):
            try:
                _send_to(wish, portal, mail, url.rstrip("/"), now_s)
            except NoMailServer:
                raise
            except WattloomError as error:
                log.warning("a notice fails", home=wish.home, reason=str(error))


def _send_to(wish: Subscription, portal: Portal, mail: MailSettings, url: str, now_s: int) -> None:
    book = portal.accounts.notices
    sent = book.sent(wish.account)
    footer = (
        gettext("You have chosen this notice. Change or stop it here:") + f"\n{url}{url_for('notices.show')}"
    )
    for notice in due_notices(portal, wish, now_s):
        if notice.key in sent:
            continue
        with connected(mail, portal.town.path) as server:
            if book.claim(wish.account, notice.key, at_s=now_s):
                text = f"{notice.text}\n{url}{notice.path}\n\n{footer}\n"
                try:
                    send(server, sender=mail.sender, to=wish.address, subject=notice.subject, text=text)
                except NotSent as error:
                    book.release(wish.account, notice.key)
                    # A message that is rejected as spam must not block the others.
                    if not isinstance(error, MailDeclined):
                        raise
                    log.warning("a notice fails", home=wish.home, reason=str(error))
