"""An SMTP server on loopback that keeps the messages it receives."""

import asyncio
import re
import ssl
import time
from contextlib import contextmanager
from email import message_from_bytes, policy

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from msgspec import structs

from identity import files
from identity.tls import TlsAuthority
from market.storage.folder import SETTINGS
from market.storage.settings import MailSettings
from wattloom.ports import free_ports


class Inbox(list):
    """Messages that were taken; `answer` is the server's last word on each, and None hangs up instead."""

    answer, recipient_answer = "250 OK", "250 OK"

    async def handle_RCPT(self, server, session, envelope, address, options):  # noqa: N802 - aiosmtpd's
        if self.recipient_answer == "250 OK":
            envelope.rcpt_tos.append(address)
        if self.recipient_answer is None:
            server.transport.abort()
        return self.recipient_answer or "250 OK"

    async def handle_DATA(self, server, session, envelope):  # noqa: N802 - aiosmtpd's
        if self.answer in {"250 OK", None}:
            self.append(message_from_bytes(envelope.content, policy=policy.default))
        if self.answer is None:
            server.transport.abort()
        return self.answer or "250 OK"

    def link(self):
        return re.search(r"http\S+", self.pop().get_content())[0]


@contextmanager
def mail_server(town, folder, *, speaks="starttls", **changes):
    """Run a server, and let the town send by it."""
    since_s, inbox, [port] = int(time.time()) - 3_600, Inbox(), free_ports(1)
    own = TlsAuthority.create("mail", not_before_s=since_s).issue_server(not_before_s=since_s)
    for name, data in (("own", own.key_pem + own.certificate_pem), ("ca", own.ca_pem), ("word", b"secret\n")):
        files.write_new(folder / name, data, mode=files.PRIVATE)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(folder / "own")
    ways = {"starttls": {"tls_context": tls, "auth_required": True}, "tls": {"ssl_context": tls}, "none": {}}
    server = Controller(
        inbox,
        "127.0.0.1",
        port,
        ready_timeout=120,
        authenticator=lambda *told: AuthResult(success=told[-1].password == b"secret"),
        **ways[speaks],
    )
    mail = MailSettings(
        host="127.0.0.1",
        port=port,
        sender="energy@example.org",
        user="energy",
        password_file=str(folder / "word"),
        ca=str(folder / "ca"),
    )
    before, town.settings = (
        town.settings,
        structs.replace(town.settings, mail=structs.replace(mail, **changes)),
    )
    server.start()
    try:
        yield inbox
    finally:
        town.settings = before
        asyncio.run_coroutine_threadsafe(_all_hung_up(), server.loop).result()
        server.stop()


@contextmanager
def named_mail_server(town, folder, *lines):
    """Run a server, and name it in `market.toml`, as an operator does. `lines` are further settings."""
    with mail_server(town, folder, speaks="none") as inbox:
        port = town.settings.mail.port
        table = ["", "[mail]", 'host = "127.0.0.1"', f"port = {port}", 'security = "none"']
        with (town.path / SETTINGS).open("a") as settings:
            print(*table, 'sender = "energy@example.org"', *lines, sep="\n", file=settings)
        yield inbox


async def _all_hung_up():
    """Wait for the server's connections: `stop` leaves them open, which fails whichever test comes next."""
    while others := asyncio.all_tasks() - {asyncio.current_task()}:
        await asyncio.wait(others)
