"""Two homes with a few billed days on a ledger in memory, and the utility's copies of archived days."""

from datetime import date, timedelta

import numpy as np
from msgspec.structs import replace

from chaincode.accounts.records import Amount, Party
from chaincode.metering.archive import FINAL_S, KEPT_S
from chaincode.metering.archive_records import ArchivePeriod
from chaincode.metering.records import PeriodRef
from chaincode.registry.records import Home
from chaincode.testing import caller
from market.billing.bills.archive import copy_period
from market.billing.bills.key import SharingKey, make_period
from market.billing.bills.settlement import make_statements
from market.studies.auction.in_memory import MemoryMarket
from market.tariffs.files import read_tariff
from market.tariffs.sealed import digest_of, seal
from tests.market.billing.samples import write_tariff
from wattloom import DAY_S

FIRST = date(2026, 6, 1)
START_S = 1_780_272_000
HOMES = ("community.ann", "community.bob")
GRID = caller("community.grid", "utility")
BANK = caller("community.bank", "settlement-agent")
REGISTRAR = caller("community.desk", "registrar")


class Pair:
    """Ann and Bob, who each draw 100 Wh in every slot. `copies` has the archived days by their start."""

    def __init__(self, folder):
        self.market = MemoryMarket(time_s=START_S - 3_600)
        self.ledger = self.market.ledger
        self.grid = self.market.client(GRID)
        self.tariff = read_tariff(write_tariff(folder))
        self.sealed = seal(self.tariff, FIRST)
        self.copies = {}
        for party_id in (GRID.party_id, *HOMES):
            self.ledger.submit(REGISTRAR, "accounts:open", Party(party_id=party_id))
            self.ledger.submit(BANK, "accounts:mint", Amount(party_id=party_id, amount_nano=10**12))
        for home in HOMES:
            self.ledger.submit(REGISTRAR, "registry:register_home", Home(party_id=home, limit_wh=10_000))

    def open_day(self, number=0, *, slot_s=3_600, **changes):
        """Open a day, and return the homes' statements for it."""
        day = FIRST + timedelta(days=number)
        terms = make_period(
            self.tariff, SharingKey(), first=day, days=1, slot_s=slot_s, organisation="community"
        )
        terms = replace(terms, tariff_digest=digest_of(self.sealed), **changes)
        self.ledger.submit(GRID, "metering:open_period", terms)
        ref = PeriodRef(organisation="community", slot_start_s=terms.slot_start_s)
        return make_statements(ref, HOMES, np.full((len(HOMES), terms.slots), 100))

    def end_days(self, days=1):
        self.ledger.advance_to(START_S + days * DAY_S)

    async def drop(self, ref):
        """Copy a billed day, and let the ledger archive and drop it."""
        await self.market.wait_until(ref.slot_start_s + 62 * DAY_S + FINAL_S)
        copy = self.copies[ref.slot_start_s] = await copy_period(self.grid, ref)
        request = ArchivePeriod(slot_start_s=ref.slot_start_s, root=copy.root)
        self.ledger.submit(GRID, "metering:archive_period", request)
        await self.market.wait_until(self.ledger.time_s + 1)
        await self.market.wait_until(self.ledger.time_s + KEPT_S + 1)

    def archived(self, slot_start_s, homes=None):
        return self.copies.get(slot_start_s)
