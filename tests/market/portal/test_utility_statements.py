"""A private trade of 0.338 kWh between two utilities, which the ledger has rounded up to 10 kWh."""

import re
from types import SimpleNamespace

import pytest

from chaincode.accounts.debts import DebtStatement
from chaincode.accounts.records import DebtLine
from market.commands.market.utilities import _show
from market.office.partners import utilities
from market.users.user_accounts import Role

LINES = [
    DebtLine(contract="escrow", kind="energy", energy_wh=-10_000, amount_nano=-600_000_000),
    DebtLine(contract="escrow", kind="payments", amount_nano=20_000_000),
]


def test_rounded_private_energy_is_a_provision_apart_from_the_exact_lines(sign_in, monkeypatch, capsys):
    amounts = dict.fromkeys(("closing_nano", "now_nano", "due_nano"), -70_000_000)
    owed = DebtStatement(
        opening_nano=510_000_000, lines=LINES, booking=None, is_final=True, is_carried_over=False, **amounts
    )
    ledger = SimpleNamespace(evaluate=lambda *_: owed)
    statement = utilities._statement(ledger, "north", "east", utilities.parse_month("2026-06"))
    month = utilities.UtilitiesMonth(own="north", month="2026-06", is_final=True, statements=[statement])
    assert (statement.provision_nano, statement.due_cents, statement.lines) == (-600_000_000, -7, LINES)

    monkeypatch.setattr("market.portal.console.utilities._read", lambda _: month)
    page = re.sub("<[^>]+>", " ", sign_in("", Role.STAFF).get("/console/utilities").text)
    _show(month)
    for text in (page, capsys.readouterr().out):
        order = (
            r"paid by their homes.*Balance before provisions\s+\S*0\.53.*Provision for energy.*rounded\s+up"
        )
        assert re.search(order, text, re.DOTALL)
        assert "steps of 10 kWh" in text


@pytest.mark.parametrize("sign", [1, -1])
def test_a_statement_is_in_cents_that_add_up_to_what_is_due(sign_in, monkeypatch, capsys, sign):
    lines = [
        DebtLine(contract="auction", kind="payments", amount_nano=sign * 325_000_000),
        DebtLine(contract="auction", kind="energy", energy_wh=-sign * 2_500, amount_nano=-sign * 150_000_001),
    ]
    owed = DebtStatement(
        opening_nano=sign * 4_000_000,
        lines=lines,
        closing_nano=sign * 178_999_999,
        due_nano=sign * 178_999_999,
        now_nano=sign * 201_000_000,
        booking=None,
        is_final=True,
        is_carried_over=False,
    )
    ledger = SimpleNamespace(evaluate=lambda *_: owed)
    statement = utilities._statement(ledger, "north", "east", utilities.parse_month("2026-06"))
    month = utilities.UtilitiesMonth(own="north", month="2026-06", is_final=True, statements=[statement])
    monkeypatch.setattr("market.portal.console.utilities._read", lambda _: month)
    staff = sign_in("", Role.STAFF)
    page = staff.get("/console/utilities").text
    _show(month)
    on_page = re.findall(r"(-?[\d.]+) EUR", page.partition("<tbody>")[2].partition("</tbody>")[0])
    in_terminal = re.findall(r" (-?\d+\.\d+) *$", capsys.readouterr().out, re.MULTILINE)
    # Brought forward, two lines and the rounding make the balance; with what came since, the ledger's.
    expected = [f"{sign * cents / 100:.2f}" for cents in (0, 33, -15, -1, 17, 3, 20)]
    assert on_page == in_terminal == expected
    assert re.search(r"(east owes you|You owe east) 0\.17 EUR", page)
    assert "stays in its own utility" in page
    assert staff.get("/console/utilities.json").json["statements"][0]["closing_nano"] == sign * 178_999_999
