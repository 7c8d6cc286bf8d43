"""Random documents, payments, returns and write-offs; in the end bank, account and ledger agree."""

import random
from itertools import count

import pytest

from market.billing.bank.account import statement_of
from market.billing.bank.account_terms import follow_setting
from market.billing.bank.files import write_bank_files
from market.billing.bank.items import Receivables
from market.billing.bank.orders import read_orders
from market.office.bank import catch_up
from tests.market.billing.bank.office import ACCOUNTS, TODAY, issue
from tests.market.billing.bank.statements import detail, entry, transfer

SEEDS = [*range(6), *(pytest.param(each, marks=pytest.mark.soak) for each in range(6, 60))]


class Months:
    """Ann's months, each with a VAT of 30 % that stays off the ledger, and a bank that counts for itself."""

    def __init__(self, office, sample, seed):
        self.office, self.sample, self.random = office, sample, random.Random(seed)
        self.months, self.number, self.ids = {1: [2_000, 1]}, 5, count()
        self.shown, self.came_cents = set(), 0

    def account(self):
        found = statement_of(Receivables(self.office.folder, "ann"), "ann")
        assert found.entries[-1].balance_cents == found.balance_cents
        return found

    async def document(self):
        net_cents, first = 100 * self.random.randint(0, 9), self.random.choice([None, *self.months])
        self.number += 1
        before_cents, corrects = self.months.get(first, (0, None))
        self.months[first or self.number] = [net_cents, self.number]
        self.office.bill("ann", cents := net_cents - before_cents)
        issue(self.office.folder, self.sample, self.number, "ann", cents * 13 // 10, cents, corrects=corrects)
        await write_bank_files(self.office.folder, self.office.client)

    async def book(self, *entries):
        self.came_cents += sum(cents for cents, _ in entries)
        await self.office.book(*entries, name=f"S-{next(self.ids)}")

    async def statement(self, returns=0.4):
        for order in read_orders(self.office.folder):
            if order.iban == ACCOUNTS["ann"] and order.end_to_end_id not in self.shown:
                self.shown.add(ref := order.end_to_end_id)
                entries = [entry(order.cents, detail(ref=ref), bank_ref=ref)]
                if order.cents > 0 and self.random.random() < returns:
                    entries.append(entry(-order.cents, detail(ref=ref, reason="AM04"), day="2026-03-20"))
                await self.book(*entries)

    async def pay(self):
        text, cents = f"Invoice {self.random.choice(list(self.months))}", 101 + 7 * next(self.ids)
        await self.book(transfer(cents, text, iban=ACCOUNTS["ann"], bank_ref=f"T-{cents}"))

    async def write_off(self):
        if found := [each.number for each in self.account().items if each.state == "returned"]:
            await self.office.desk().write_off(found[:1], "gone", book=True)

    async def close(self):
        for _ in range(3):
            await self.statement(returns=0)
            await write_bank_files(self.office.folder, self.office.client)
            await self.statement(returns=0)
            for each in (each for each in self.account().items if each.open_cents):
                await self.office.desk().order(
                    [each.number], is_debit=each.open_cents > 0, anyway=True, write=True
                )
        await catch_up(self.office.folder, self.office.client, TODAY)


@pytest.mark.parametrize("seed", SEEDS)
async def test_a_customer_pays_each_month_once_whatever_happens(office, sample, seed):
    follow_setting(office.folder, set_off=bool(seed % 2))
    it = Months(office, sample, seed)
    for step in it.random.choices([it.document, it.statement, it.pay, it.write_off], [4, 3, 1, 1], k=12):
        await step()
        it.account()
    await it.close()
    written_off_cents = sum(each.written_off_cents for each in it.account().items)
    assert it.came_cents + written_off_cents == sum(net for net, _ in it.months.values()) * 13 // 10
    assert (it.account().balance_cents, it.account().unbacked_cents, office.balance("ann")) == (0, 0, 0)
