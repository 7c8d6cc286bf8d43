"""Three homes whose February the ledger bills day by day: two draw energy, and one sells some of it."""

from dataclasses import replace
from datetime import date, timedelta

import numpy as np

from chaincode.accounts import transfers
from chaincode.accounts.records import Account, Amount, CreditLimit, Party
from chaincode.metering import firm_trades
from chaincode.metering.records import Period, PeriodRef
from chaincode.registry.records import Home
from chaincode.testing import caller
from market.billing.bills.billed import read_billed
from market.billing.bills.key import SharingKey, make_period
from market.billing.bills.settlement import make_statements, settle
from market.billing.customers import Customer, Customers, Mandate, Utility
from market.billing.invoicing.issuer import Issuer
from market.billing.invoicing.months import Month
from market.local_time import day_start_s
from market.studies.auction.in_memory import MemoryMarket
from market.tariffs.files import read_tariff
from tests.market.billing.samples import write_tariff

FIRST, DAYS, HOURS = date(2026, 2, 1), 28, 24
TODAY = date(2026, 3, 4)
NAMES = ("ann", "bob", "sun")
HOMES = [f"community.{name}" for name in NAMES]
GRID = caller("community.grid", "utility")
BANK = caller("community.bank", "settlement-agent")
REGISTRAR = caller("community.desk", "registrar")
IBANS = ("AT611904300234573201", "DE89370400440532013000", "NL91ABNA0417164300")

CUSTOMERS = Customers(
    utility=Utility(
        name="Stadtwerke Smalltown",
        address=("Main Street 1", "1010 Smalltown"),
        iban="AT483200000012345864",
        bic="RLNWATWW",
        creditor_id="AT61ZZZ01234567890",
        contact="bills@smalltown.example",
    ),
    homes={
        name: Customer(
            name=f"{name.title()} Müller",
            address=("Garden Road 2", "1010 Smalltown"),
            iban=iban,
            mandate=Mandate(reference=f"M-{name}", signed_on=date(2026, 1, 5)),
        )
        for name, iban in zip(NAMES, IBANS, strict=True)
    },
)


def write_terms(folder):
    """Write the sample tariff with a fixed charge, and return it."""
    file = write_tariff(folder, zone="Europe/Vienna")
    file.write_text(file.read_text() + "fixed:\n  - {name: Metering, per_month: 2.40}\n")
    return read_tariff(file)


class Hamlet:
    """Its month is over; `trades` are (day, hour, energy, paid) that ann bought from sun."""

    def __init__(self, folder, *, trades=(), days=DAYS):
        self.tariff, self.days = write_terms(folder), [FIRST + timedelta(days=day) for day in range(days)]
        self.market = MemoryMarket(time_s=self.start_s(FIRST) - 3_600)
        self.grid, self.bank = self.market.client(GRID), self.market.client(BANK)
        ledger = self.market.ledger
        for party_id in (GRID.party_id, *HOMES):
            ledger.submit(REGISTRAR, "accounts:open", Party(party_id=party_id))
        ledger.call(BANK, "accounts:mint", Amount(party_id=GRID.party_id, amount_nano=10**12), Account)
        for home in HOMES:
            ledger.submit(REGISTRAR, "registry:register_home", Home(party_id=home, limit_wh=10_000))
            ledger.submit(GRID, "accounts:set_credit_limit", CreditLimit(party_id=home, limit_nano=10**12))
        for day in self.days:
            one_day = {"first": day, "days": 1, "slot_s": 3_600, "organisation": "community"}
            ledger.call(
                GRID, "metering:open_period", make_period(self.tariff, SharingKey(), **one_day), Period
            )
            for at, hour, energy_wh, paid_nano in trades:
                if self.days[at] == day:
                    self.trade(self.start_s(day) + hour * 3_600, energy_wh, paid_nano)
            ledger.advance_to(self.start_s(day) + 23 * 3_600)
        ledger.advance_to(self.start_s(self.days[-1] + timedelta(days=1)))
        generator = np.random.default_rng(1)
        self.metered_wh = generator.integers(100, 900, size=(len(HOMES), days, HOURS))
        self.metered_wh[2, :, 9:15] -= 2_000
        self.statements = {}

    def start_s(self, day):
        return day_start_s(day, self.tariff.zone)

    def trade(self, start_s, energy_wh, paid_nano):
        """Let ann buy firm energy from sun, as a market would settle it."""
        ledger = self.market.ledger
        overlay = ledger._next_block()
        ctx = ledger._context(GRID, overlay)
        for home, sign in ((HOMES[0], 1), (HOMES[2], -1)):
            slot = range(start_s, start_s + 3_600, 3_600)
            firm_trades.record(ctx, home, slot, trades_wh=[sign * energy_wh], paid_nano=[sign * paid_nano])
        transfers.pay_free(ctx, payer=HOMES[0], payee=HOMES[2], amount_nano=paid_nano)
        ledger._commit(overlay)

    async def settle(self, days=None, homes=HOMES):
        """Bill days by the readings as they are now, and let the money move."""
        rows = [HOMES.index(home) for home in homes]
        for at, day in enumerate(self.days):
            if days is None or at in days:
                ref = PeriodRef(organisation="community", slot_start_s=self.start_s(day))
                self.statements[at] = make_statements(ref, homes, self.metered_wh[rows, at])
                await settle(self.grid, self.statements[at])
        await self.market.wait_until(self.start_s(TODAY))
        await self.market.wait_until(self.market.ledger.time_s + 1)

    async def billed(self):
        told = [each for statements in self.statements.values() for each in statements]
        return await read_billed(self.grid, told)

    async def accounts(self):
        return {
            home: await self.bank.evaluate("accounts:statement", Party(party_id=home), Account)
            for home in HOMES
        }

    async def month(self, issued=(), *, tariff=None, customers=CUSTOMERS, today=TODAY, closed=(), **options):
        """Make the month's invoices and corrections from what the ledger has."""
        issuer = Issuer(customers, issued=issued, accounts=await self.accounts(), today=today, **options)
        made = issuer.add(Month(FIRST, tariff or self.tariff, await self.billed(), left_out=closed))
        issuer.finish_corrections()
        return replace(made, new=issuer.new)
