"""What banks and mail servers really do, where that differs from the usual case."""

import re
import socket
import threading
from datetime import UTC, date, datetime, timedelta

import pytest
from msgspec.structs import replace

from market.billing.bank.booking import plan_statements
from market.billing.bank.camt import read_statements
from market.billing.bank.delivery import StatementError
from market.billing.bank.items import Receivables
from market.office import mail
from market.office.documents.mailing import PostRoom
from market.storage.settings import MailSettings
from tests.market.billing.bank.office import CUSTOMERS, TODAY
from tests.market.billing.bank.statements import IBAN, document, transfer
from tests.market.portal.mail_server import mail_server

NOW_S = int(datetime(2026, 4, 1, 12, tzinfo=UTC).timestamp())


def read(content):
    return read_statements([("file", content)], ibans={IBAN}, currency="EUR").statements


@pytest.mark.parametrize(
    "codes",
    [
        ["PRCD CLBD", "PRCD ITBD", "ITBD CLBD", "PRCD CLBD"],
        ["PRCD CLBD", "PRCD ITBD", "ITBD ITBD", "ITBD CLBD"],
    ],
)
def test_the_pages_of_a_long_report_leave_no_gap(office, codes):
    books, balances = Receivables(office.folder), [10_000, 11_000, 13_000, 16_000, 20_000]
    for at, (opening, closing) in enumerate(map(str.split, codes)):
        day = date(2026, 3, 10) + timedelta(days=at)
        payment = transfer(balances[at + 1] - balances[at], "gift", day=day, bank_ref=f"B-{at}")
        page = document(payment, kind=52, name=f"R-{at}", opening=balances[at], day=day)
        [statement] = read(page.replace(b"CLBD", closing.encode()).replace(b"OPBD", opening.encode()))
        assert (statement.summary.opening_cents, statement.summary.closing_cents) == tuple(
            balances[at : at + 2]
        )
        plan_statements(books, [statement], TODAY)
    assert len(books.journal.statements) == 4
    assert books.journal.after_gaps() == []


def test_a_balance_with_the_error_of_a_float_is_rounded_but_an_entry_is_not():
    content = document(transfer(1_000, "gift"), kind=52, opening=10_000)
    [found] = read(
        content.replace(b">100.00<", b">100.0000000000005<").replace(b">110.00<", b">109.9999999999995<")
    )
    assert (found.summary.opening_cents, found.summary.closing_cents) == (10_000, 11_000)
    for old, new in ((b">100.00<", b">100.001<"), (b">10.00<", b">10.0000000000005<")):
        with pytest.raises(StatementError, match="no amount in whole cents"):
            read(content.replace(old, new))


def test_a_server_that_hangs_up_at_data_has_no_message_and_is_greeted_by_the_sockets_address(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(socket, "getfqdn", lambda *_: "laptop")
    monkeypatch.setattr(socket, "gethostbyname", lambda _: "127.0.1.1")  # as in Debian's hosts file
    heard = []

    def serve(listener):
        with listener.accept()[0] as connection, connection.makefile("rb") as lines:
            connection.sendall(b"220 ready\r\n")
            while (line := lines.readline().strip().decode()) not in ("data", ""):
                heard.append(line)
                connection.sendall(b"250 OK\r\n")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        (thread := threading.Thread(target=serve, args=[listener])).start()
        port = listener.getsockname()[1]
        settings = MailSettings(host="127.0.0.1", port=port, sender="a@example.org", security="none")
        with mail.connected(settings, tmp_path) as server, pytest.raises(mail.NotSent):
            mail.send(server, sender="a@example.org", to="b@example.org", subject="Invoice", text="Hello")
        thread.join()
    assert heard[0] == "ehlo [127.0.0.1]"


def test_an_invoices_e_mail_has_the_senders_own_name_and_text(office, tmp_path):
    file, own = (
        office.town.path / "customers.yaml",
        'mail_sender_name: "Zürich, <Kasse>"\n  mail_text: "Here is {document}. {0} %s"',
    )
    file.write_text(re.sub("(?m)^utility:\n", f"utility:\n  {own}\n", file.read_text()))
    office.records.put_households((), customers={"ann": replace(CUSTOMERS["ann"], email="ann@example.org")})
    with mail_server(office.town, tmp_path) as inbox:
        list(PostRoom(office.town, office.records, NOW_S).send(["invoice-1"]))
    [sender] = inbox[0]["From"].addresses
    assert (sender.display_name, sender.addr_spec) == ("Zürich, <Kasse>", "energy@example.org")
    assert "Here is Invoice 1. {0} %s" in inbox[0].get_body().get_content()
