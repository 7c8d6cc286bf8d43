"""E-mail the member's administrators when a vote, an upgrade or a seat waits, and again on its last day."""

from contextlib import suppress
from typing import Literal

import msgspec
from flask import Flask, url_for

from market.office.mail import MailError, NoMailServer, NotSent, connected, send
from market.portal.console.ledger import read_ledger
from market.portal.context import Portal
from market.portal.language import gettext, translated
from market.service.health.governance import Waiting, find_waiting
from market.storage.heartbeat import file_of, read_note, write_note
from market.storage.settings import MailSettings
from network.client import ClientError
from wattloom.logs import log


class _Told(msgspec.Struct, frozen=True):
    """The address and `Waiting.key` of each e-mail that has left."""

    sent: set[tuple[str, str]]
    format: Literal[1] = 1


def tell_voters(app: Flask, portal: Portal, mail: MailSettings, url: str) -> None:
    """Send the e-mails that are due, with links to `url`. May raise `NoMailServer`."""
    town = portal.town
    if not town.settings.ledger.gateways or town.is_simulated:
        return
    with suppress(ClientError), read_ledger(portal) as reader:  # the ledger's own checks report an outage
        waiting = list(find_waiting(town, reader.client))
        file = file_of(town, "voters")
        addresses = town.settings.staff.voters or (mail.sender,)
        due = {(address, each.key): each for address in addresses for each in waiting}
        sent = (read_note(file, _Told) or _Told(set())).sent & due.keys()
        with app.test_request_context(base_url=url, headers={"Accept-Language": town.settings.language}):
            for address, key in sorted(due.keys() - sent):
                if _send(portal, mail, address, due[address, key]):
                    sent.add((address, key))
                    write_note(file, _Told(sent))


def _send(portal: Portal, mail: MailSettings, address: str, waiting: Waiting) -> bool:
    """Send one e-mail, and return False if it should be tried again."""
    finding = translated(waiting.message)
    link = url_for("console.proposals.show", _external=True)
    text = f"{finding}\n\n{gettext(waiting.check.affects)}\n{gettext(waiting.check.remedy)}\n\n{link}\n"
    subject = f"{portal.town.settings.chain_id}: {finding}"
    try:
        with connected(mail, portal.town.path) as server:
            send(server, sender=mail.sender, to=address, subject=subject, text=text)
    except NoMailServer:
        raise
    except MailError as error:
        log.warning("an e-mail to a voter fails", reason=str(error))
        return not isinstance(error, NotSent)
    return True
