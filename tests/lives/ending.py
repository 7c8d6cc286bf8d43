"""The end of a life: everybody moves out, and all money must come back to where it belongs."""

from contextlib import suppress

from tests.lives.actions import days, is_running, money, purses, readings
from tests.lives.model.street import DAY, time_s
from tests.lives.outcomes import NothingToDo, Refused, require

ROUNDS = 4
"""A debit may have to succeed before its credit note is paid out, so the bank needs several rounds."""

LEDGER_ROUNDING_CENTS = 2

TERM_DAYS = 33
"""After a restore, a purse may be emptied only when its term and its holds have ended."""


def end(life):
    if not is_running(life):
        days.start_service(life)
    last_day = life.today
    _move_everybody_out(life)
    days.wait(life, 1)
    readings.deliver_missing(life, life.today)
    days.wait(life, 1)
    life.check()
    _skip_to(life, (life.today.replace(day=1) + 32 * DAY).replace(day=6))
    if life.has_private_trades:
        _skip_to(life, max(life.today + DAY, last_day + TERM_DAYS * DAY))
        purses.empty_all_purses(life)
        _skip_to(life, life.day(1))
    _settle_invoices(life)
    with suppress(NothingToDo):
        money.write_invoices(life)  # for the earnings that unpaid invoices have held in an account
        life.check()
        _settle_invoices(life)
    life.lacks_invoiced_bills = False
    life.check()
    _require_nothing_left(life)


def _move_everybody_out(life):
    for flat in life.street.meters:
        tenant = life.street.tenants_of(flat)[-1]
        last = max(life.today, tenant.first, *life.street.meters[flat].changes)
        if tenant.last > last:
            life.clerk.write("move", tenant.name, "--out", last, preview=None)
            tenant.last = last
    last_day = max(home.last for home in life.street.homes.values())
    days.wait(life, max((last_day - life.today).days, 0))


def _skip_to(life, day):
    """Let the service work only on the last of some days. Nobody lives in the street any more."""
    days.work_until(life, time_s(day, days.STEPS_HOUR), from_s=time_s(day))
    life.check()


def _settle_invoices(life):
    for _ in range(ROUNDS):
        _clear_accounts(life)
        if _is_cleared(life):
            break
    _skip_to(life, life.day(2))  # the ledger collects the bills that a home's credit did not cover


def _clear_accounts(life):
    """Write what is due, let the debtors pay, refund the others, and book the statement."""
    for step in (money.write_invoices, money.write_bank_files):
        with suppress(NothingToDo):
            step(life)
        life.check()
    if not any(not each.is_booked for each in life.bank.payments):
        for item in money.open_items(life):
            if item["open_cents"] > 0:
                money.transfer(life, item)
            else:
                with suppress(Refused):
                    life.clerk.write("refund", item["number"], "--anyway", "--write", may_be_refused=True)
                life.check()
    money.hand_in_bank_files(life)
    if unbooked := [each.day for each in life.bank.payments if not each.is_booked]:
        _skip_to(life, max(life.today, *unbooked) + DAY)
        money.book_statement(life)
        life.check()


def _is_cleared(life):
    return all(each.is_booked for each in life.bank.payments) and not money.open_items(life)


def _require_nothing_left(life):
    """Require that each home has paid its documents exactly once, and has an empty account on the ledger."""
    for home in life.street.homes:
        invoiced = sum(each.cents for each in life.documents.values() if each.home == home)
        paid = sum(each.cents for each in life.bank.payments_of(home))
        require(paid == invoiced, "end", f"{home} has paid {paid} cents for documents of {invoiced}")
        if (deposited := int(purses.own_cents(life, home)) - LEDGER_ROUNDING_CENTS) > 0:
            life.clerk.write(
                "deposit", home, f"{deposited / 100:.2f}", "--reference=end", "--pay-back", "--write"
            )
        account = life.market.service.account(home)
        left = (account.balance_nano / 10**7 if account else 0) + max(deposited, 0)
        is_right = abs(left - purses.own_cents(life, home)) <= LEDGER_ROUNDING_CENTS
        require(is_right, "end", f"{home} had {left} cents on the ledger, not {purses.own_cents(life, home)}")
