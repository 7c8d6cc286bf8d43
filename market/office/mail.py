"""Send e-mail through the utility's mail server. An error's class says whether the message may be retried.

MailError         the message may have left: never send it again
  MailRefused     it is refused for good
  NotSent         the server cannot take it now
    MailDeclined  it refuses the message, but perhaps all others too, as for a suspended account
      SenderRefused  it blames the sender's account, such as its full mailbox
    NoMailServer  it cannot be reached, is not trusted, or refuses the password
"""

import re
import smtplib
import socket
import ssl
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from email.headerregistry import Address
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import formatdate, make_msgid
from pathlib import Path
from typing import Final, cast

import idna

from identity import files
from market.storage.settings import MAIL_ADDRESS, MailSettings
from wattloom.errors import WattloomError
from wattloom.messages import Message, Remedy, TranslatedError, message_of, prefixed
from wattloom.timely import answer_in_time
from wattloom.tls import client_context

TIMEOUT_S: Final = 20.0
FINAL_TIMEOUT_S: Final = 600.0
"""Timeout for the answer to a whole message, which the server may scan first. Source: RFC 5321, 4.5.3.2.6."""

DATA_TIMEOUT_S: Final = 120.0
"""Timeout for the answer to the command DATA. Source: RFC 5321, 4.5.3.2.4."""

LONGEST_REASON: Final = 300

OK, WILL_FORWARD, START_INPUT, TOO_BIG, FAILED = 250, 251, 354, 552, 554
PERMANENT: Final = 500
"""SMTP reply codes from this one on are permanent failures. Source: RFC 5321, 4.2.1."""

NO_MAILBOX: Final = re.compile(rb"5\.1\.(1|2|3|6|10)\b")
"""Enhanced status codes of a recipient's address that does not exist. Source: RFC 3463, 3.2; RFC 7505."""

OVER_QUOTA: Final = re.compile(rb"5\.(3\.1|4\.5)\b")
"""Status codes of a full or congested server, also used for daily limits. Source: RFC 3463, 3.4-3.5."""

OWN_FAULT: Final = re.compile(rb"5\.(2\.[123]|3\.4|6\.[0-9]+)\b")
"""Status codes that blame the recipient's mailbox, or the message's size or content (RFC 3463, 3.3-3.7)."""

SENDERS_FAULT: Final = re.compile(
    rb"\A5\.(1\.[78]|1\.90|2\.25[1-5])\b|Submission\.Exception:(Quota|SendAs)|SubmissionQuota"
    rb"|sender('s)? (address|verif|mailbox|quota|domain|rejected|denied|throttled|is not)"
    rb"|sending (limit|quota)",
    re.IGNORECASE,
)
"""Replies that blame the sender, whatever their code. Sources: RFC 3463, 3.2; Exchange Online, Postfix."""

MAX_UNANSWERED: Final = 3
"""A batch ends after this many unanswered messages in a row, because such messages must not be sent again."""


class MailError(TranslatedError):
    """A message may not have been delivered; the error text contains no recipient's address."""


class MailRefused(MailError):
    """The server will never take the message."""


class NotSent(MailError):
    """The message was certainly not sent, and may be retried."""


class MailDeclined(NotSent):
    """The server refuses the message for a reason that its operator may have to fix."""


class SenderRefused(MailDeclined):
    """The server refuses the sender's account, so the message can be sent once the account is fixed."""


class NoMailServer(NotSent):
    """The mail server cannot be used now."""


_ENDED: Final = Message("the mail server has ended the connection")


class _Server(smtplib.SMTP):
    final_patience_s = FINAL_TIMEOUT_S
    has_message = False
    """Whether the server has asked for the message, so that it may have got it."""

    _has_offered = False

    def putcmd(self, cmd: str, args: str = "") -> None:
        """Send a command."""
        self._has_offered = cmd.lower() == "data"
        super().putcmd(cmd, args)

    def name_client(self) -> None:
        """Greet with the connection's own address if this machine has no domain name (RFC 5321, 4.1.4)."""
        if self.local_hostname.startswith(("[", "localhost")) or self.local_hostname.endswith(".arpa"):
            address = cast("socket.socket", self.sock).getsockname()[0].partition("%")[0]
            self.local_hostname = f"[IPv6:{address}]" if ":" in address else f"[{address}]"

    def getreply(self) -> tuple[int, bytes]:
        """Read a reply. If the reply is too slow or does not come, close the connection."""
        sock = cast("socket.socket", self.sock)
        usual_s = min(DATA_TIMEOUT_S, self.final_patience_s) if self._has_offered else TIMEOUT_S
        sock.settimeout(self.final_patience_s if self.has_message else usual_s)
        try:
            with answer_in_time(sock):
                code, reason = super().getreply()
        except TimeoutError:
            self.close()
            raise
        self.has_message = code == START_INPUT  # the next reply is to the message itself
        return code, reason


class _TlsServer(_Server, smtplib.SMTP_SSL):
    pass


@contextmanager
def connected(settings: MailSettings, folder: Path, *, is_awaited: bool = False) -> Iterator[smtplib.SMTP]:
    """Connect to the mail server, with file paths relative to `folder`. May raise `NoMailServer`.

    Set `is_awaited` if a person is waiting and the message may safely be sent twice. The server's final reply
    then has the same short timeout as its other replies.
    """
    host, port = settings.host, settings.port
    with ExitStack() as stack:
        try:
            trust = client_context(folder / settings.ca if settings.ca else None)
            server = (
                _TlsServer(host, port, timeout=TIMEOUT_S, context=trust)
                if settings.security == "tls"
                else _Server(host, port, timeout=TIMEOUT_S)
            )
            stack.enter_context(closing(server))
            server.name_client()
            server.final_patience_s = TIMEOUT_S if is_awaited else FINAL_TIMEOUT_S
            if settings.security == "starttls":
                server.starttls(context=trust)
            server.ehlo_or_helo_if_needed()
            if settings.user:
                password = files.read_private(folder / settings.password_file).strip()
                if not (settings.user.isascii() and password.isascii()):
                    raise WattloomError(
                        Message("user and password must be ASCII; choose others at the mail server")
                    )
                server.login(settings.user, password.decode())
        except smtplib.SMTPResponseException as error:
            answer = _answer(error.smtp_code, error.smtp_error, settings.sender)
            raise NoMailServer(_with_settings(prefixed(f"{host}:{port}", answer))) from error
        except (OSError, UnicodeError, WattloomError) as error:
            raise NoMailServer(
                _with_settings(prefixed(f"{host}:{port}", _connection_fault(error)))
            ) from error
        yield server
        with suppress(OSError):
            server.quit()


def _connection_fault(error: Exception) -> Message:
    """Say why no connection is possible, without a library's own words."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return Message("the server's certificate is not trusted")
    if isinstance(error, ssl.SSLError):
        return Message("no encrypted connection is possible")
    if isinstance(error, smtplib.SMTPServerDisconnected):
        return Message("timed out") if isinstance(error.__context__, TimeoutError) else _ENDED
    if isinstance(error, smtplib.SMTPException):
        return Message("the mail server does not offer this encryption, or no known way to sign in")
    if isinstance(error, UnicodeError):
        return Message("the host name is unknown")
    return message_of(error)


def ascii_address(address: str) -> str:
    """Return an address with its domain in ASCII (RFC 5890), which all servers accept; empty if invalid."""
    if not re.match(MAIL_ADDRESS, address):
        return ""
    if address.isascii():
        return address
    mailbox, _, domain = address.partition("@")
    # Use `idna`: Python's own codec follows an older standard that turns ß into ss, which is another domain.
    try:
        return f"{mailbox}@{idna.encode(domain, uts46=True).decode()}"
    except UnicodeError:
        return ""


def send(
    server: smtplib.SMTP,
    *,
    sender: str,
    to: str,
    subject: str,
    text: str,
    pdfs: Mapping[str, bytes] | None = None,
    sender_name: str = "",
) -> None:
    """Send a message; `pdfs` maps file names to attachments. After an error, do not reuse the connection.

    Raises
    ------
    NotSent, MailError : after `NotSent` the message may be sent again; after any other `MailError` it must
        not
    """
    if not (sender := ascii_address(sender)):
        raise NoMailServer(_with_settings(Message("the sender's domain is not valid")))
    if not (to := ascii_address(to)):
        raise MailRefused("the recipient's address is not valid")
    # The library decodes what looks like an encoded word (RFC 2047), even to line breaks and invalid text.
    message = EmailMessage()
    subject = subject.replace("=?", "= ?")
    shown_name = " ".join(filter(str.isprintable, sender_name.split())).replace("=?", "= ?")
    mailbox, _, domain = sender.partition("@")
    message["From"] = Address(shown_name, mailbox, domain) if shown_name else sender
    message["To"], message["Subject"] = to, subject
    message["Date"], message["Message-ID"] = formatdate(), make_msgid(domain=domain)
    message["Auto-Submitted"] = "auto-generated"
    message.set_content(text, cte="quoted-printable")
    for name, content in (pdfs or {}).items():
        message.add_attachment(content, maintype="application", subtype="pdf", filename=name)
    _name_parties(server, sender, to)
    try:
        code, reason = server.data(message.as_bytes(policy=SMTP))
    except smtplib.SMTPDataError as error:
        code = error.smtp_code
        reason = cast("bytes", error.smtp_error)
    except OSError as error:
        if isinstance(server, _Server) and not server.has_message:
            raise NotSent(_ENDED) from error
        raise MailError("the mail server did not say whether it took the message") from error
    if code != OK:
        _blame_sender(code, reason, sender, has_message=True)
        raise _error_of(code, reason)(_answer(code, reason, sender))


def _answer(code: int, reason: bytes | str, sender: str) -> Message:
    """Return a sentence with the server's reply."""
    return Message("the mail server answers %(reply)s", reply=f"{code}{_quoted(reason, sender)}")


def _quoted(reason: bytes | str, sender: str) -> str:
    """Format the server's reply as ": text" on one line, hiding all addresses except the sender's."""
    text = reason if isinstance(reason, str) else reason.decode(errors="replace")
    words = "".join(each if each.isprintable() else " " for each in text[: 10 * LONGEST_REASON]).split()
    shown = (each if "@" not in each or each.strip("<>():;,.") == sender else "(address)" for each in words)
    return f": {' '.join(shown)[:LONGEST_REASON]}" if words else ""


def _blame_sender(code: int, reason: bytes, sender: str, *, has_message: bool) -> None:
    """Raise `SenderRefused` if a permanent refusal is the fault of the sender's account."""
    # Exchange Online says this of every message while the sender's own mailbox is full.
    is_full = has_message and code == FAILED and re.match(rb"5\.2\.2\b(?!.*Deliver\.)", reason, re.DOTALL)
    if code >= PERMANENT and (is_full or SENDERS_FAULT.search(reason)):
        problem = Message("%(answer)s; the fault is the sender's", answer=_answer(code, reason, sender))
        raise SenderRefused(_with_settings(problem))


def _with_settings(problem: Message) -> Message:
    """Add the remedy for a fault of the mail server. It names no file, because lists of e-mails store it."""
    remedy = Remedy("check the e-mail settings", page="office.mail_settings.show")
    return Message("%(problem)s", problem=problem, remedy=remedy)


def _error_of(code: int, reason: bytes) -> type[MailError]:
    """Classify the refusal of a message; it is final only if it blames this message or its recipient."""
    if code < PERMANENT or OVER_QUOTA.match(reason):
        return NotSent
    is_final = code == TOO_BIG or OWN_FAULT.match(reason) or NO_MAILBOX.match(reason)
    return MailRefused if is_final else MailDeclined


def _name_parties(server: smtplib.SMTP, sender: str, to: str) -> None:
    """Send the sender and the recipient. The message has not left yet, so any failure allows a retry."""
    try:
        code, reason = server.mail(sender)
    except OSError as error:
        raise NoMailServer(_ENDED) from error
    if code != OK:
        reply = f"{code}{_quoted(reason, sender)}"
        raise NoMailServer("the mail server refuses %(sender)s with %(reply)s", sender=sender, reply=reply)
    try:
        code, reason = server.rcpt(to)
    except OSError as error:
        raise NotSent(_ENDED) from error
    if code not in (OK, WILL_FORWARD):
        # At this stage a server also reports problems that its operator can fix, such as denied relaying or a
        # refused sender.
        _blame_sender(code, reason, sender, has_message=False)
        is_final = code >= PERMANENT and NO_MAILBOX.match(reason)
        raise (MailRefused if is_final else NotSent)(_answer(code, reason, sender))
