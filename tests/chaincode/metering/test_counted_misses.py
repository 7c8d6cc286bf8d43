"""A utility's sums affect other utilities only within its trades with them, and a miss counts once."""

from itertools import permutations

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts.records import Amount, Debt, Party
from chaincode.api import ChaincodeError, Int64Array, InvalidArgument, NotFound, Page
from chaincode.api.records import encode
from chaincode.auction.matching import Pricing
from chaincode.auction.messages import OpenMarket, PlaceOrder, SetTariff
from chaincode.auction.records import OrderTerms, Side
from chaincode.governance.records import MarketRules
from chaincode.installed import CONTRACTS
from chaincode.metering.archive import FINAL_S, KEPT_S
from chaincode.metering.archive_records import ArchivePeriod, PageOfRows, Row
from chaincode.metering.billing import Billing, HomeEnergy, sums_of
from chaincode.metering.records import (
    AcrossSums,
    HomePeriod,
    Missed,
    PeriodRef,
    StateSums,
    Sums,
    SumsRef,
    Trades,
)
from chaincode.registry.records import Home
from chaincode.testing import caller
from network.chain import merkle
from tests.chaincode.metering.archive import run_until
from tests.chaincode.metering.world import DAY_S, DELIVERY_S, SHORTFALL, SURPLUS, World

NAMES = ("north", "south", "east", "west")
PRICE = 210_000
OWED_NANO_PER_WH = SHORTFALL - MarketRules().exchange_nano_per_wh


def utility(name):
    return caller(f"{name}.utility", "utility")


class Valley(World):
    """Four utilities whose homes trade for an hour in north's book, or in private."""

    def __init__(self, firm_wh, private_wh=None, *, rules_version=8):
        super().__init__(1, rules_version=rules_version)
        self.contracts.update({name: each.under(rules_version) for name, each in CONTRACTS.items()})
        self.private_wh = private_wh or {}
        for name in NAMES[1:]:
            self.let_issue(name)
            self.submit(utility(name), "accounts:open", Party(party_id=utility(name).party_id))
        self.periods = {name: self.open_period(utility(name), stand_ins=True) for name in NAMES}
        self._open_book()
        for party_id in sorted({*firm_wh, *self.private_wh}):
            self._add_home(party_id)
        for party_id, energy_wh in firm_wh.items():
            side = Side.BUY if energy_wh > 0 else Side.SELL
            terms = OrderTerms(side=side, energy_wh=abs(energy_wh), price_nano_per_wh=PRICE)
            order = PlaceOrder(market_id="north", slot_start_s=DELIVERY_S, terms=terms)
            self.submit(caller(party_id, "home"), "auction:place_order", order)
        run_until(self, DELIVERY_S - 500)
        self.deliver(self.periods["north"])
        self.claims_by_trades = self._claims()

    def _open_book(self):
        book = OpenMarket(market_id="north", gate_closure_s=600, pricing=Pricing.UNIFORM)
        self.submit(utility("north"), "auction:open_market", book)
        prices = {"grid_nano_per_wh": SHORTFALL, "feed_in_nano_per_wh": SURPLUS, "fee_nano_per_wh": 0}
        rows = {name: Int64Array([price]) for name, price in prices.items()}
        tariff = SetTariff(market_id="north", day_start_s=DELIVERY_S, **rows)
        self.submit(utility("north"), "auction:set_tariff", tariff)

    def _add_home(self, party_id):
        name = party_id.partition(".")[0]
        office = caller(f"{name}.office", "registrar")
        self.submit(office, "accounts:open", Party(party_id=party_id))
        self.submit(office, "registry:register_home", Home(party_id=party_id, limit_wh=30_000))
        money = Amount(party_id=party_id, amount_nano=10**11)
        self.submit(caller(f"{name}.bank", "settlement-agent"), "accounts:mint", money)

    def missed_by_others(self, name):
        ref = PeriodRef(organisation=name, slot_start_s=DELIVERY_S)
        return self.evaluate(utility(name), "metering:read_missed", ref, Missed)

    def homes_of(self, name, meters_wh):
        homes = []
        for party_id, metered_wh in meters_wh.items():
            if party_id.startswith(f"{name}."):
                ref = HomePeriod(party_id=party_id, slot_start_s=DELIVERY_S)
                trades = self.evaluate(utility(name), "metering:read_trades", ref, Trades)
                private_wh = [self.private_wh.get(party_id, 0)]
                homes.append(HomeEnergy.of(party_id, [metered_wh], trades)._replace(private_wh=private_wh))
        return homes

    def state(self, name, sums, private_wh=UNSET):
        request = StateSums(slot_start_s=DELIVERY_S, sums=sums, private_wh=private_wh)
        self.submit(utility(name), "metering:state_sums", request)

    def bill(self, meters_wh, names=NAMES * 2, *, states_private=False):
        """Let utilities state honest sums, and return the energy that each home's partners missed."""
        missed_wh = {}
        for name in names:
            if homes := self.homes_of(name, meters_wh):
                sums = sums_of(self.periods[name], homes, self.missed_by_others(name))
                private_wh = Int64Array([sum(home.private_wh[0] for home in homes)])
                self.state(name, sums, private_wh if states_private else UNSET)
                for home in homes:
                    [bill] = Billing(self.periods[name], sums).slots(home)
                    missed = (
                        bill.pooled.missed_by_partners_nano_kwh + bill.unpooled.missed_by_partners_nano_kwh
                    )
                    missed_wh[home.party_id] = missed // 10**6
        return missed_wh

    def lie(self, name, agreed_wh, missed_wh, by_partners_wh, *, waived_nano=0):
        rows = (Int64Array([wh]) for wh in (agreed_wh, missed_wh, by_partners_wh))
        across = AcrossSums(**dict(zip(AcrossSums.__struct_fields__, rows, strict=True)))
        sums = sums_of(self.periods[name], self.homes_of("north", {"north.h00": 0}))
        pools = replace(sums.stand_ins, waived_nano=Int64Array([waived_nano]))
        self.state(name, replace(sums, across=across, stand_ins=pools))

    def _claims(self):
        claims = dict.fromkeys(NAMES, 0)
        for debt in self.evaluate(
            caller("north.audit", "auditor"), "accounts:list_debts", {}, Page[Debt]
        ).items:
            claims[debt.creditor] += debt.amount_nano
            claims[debt.debtor] -= debt.amount_nano
        return claims

    def claims_wh(self):
        """Return what each utility is owed for missed sales, as energy."""
        changes = {name: nano - self.claims_by_trades[name] for name, nano in self._claims().items()}
        return {name: nano / OWED_NANO_PER_WH for name, nano in changes.items() if nano}


PAIR = {"north.seller": -10_000, "south.buyer": 10_000}
FAILED = PAIR | {"north.seller": 0}
PAIR_IN = {"a book": (PAIR, {}), "private": ({}, PAIR)}


@pytest.mark.parametrize("order", list(permutations(NAMES[:3])))
def test_three_utilities_share_a_miss_in_proportion_to_their_trades(order):
    trades_wh = {"north.seller": -20_000, "south.buyer": 15_000, "east.buyer": 5_000}
    valley = Valley(trades_wh)
    missed_wh = valley.bill(trades_wh | {"north.seller": -12_000}, order * 2)
    assert missed_wh == {"north.seller": 0, "south.buyer": 6_000, "east.buyer": 2_000}
    assert valley.claims_wh() == {"north": -8_000, "south": 6_000, "east": 2_000}
    assert not any(valley.missed_by_others(name).changes_bills for name in NAMES)


@pytest.mark.parametrize("trades", PAIR_IN.values(), ids=PAIR_IN)
def test_a_miss_is_passed_on_and_a_corrected_reading_reverses_it(trades):
    valley = Valley(*trades)
    assert valley.bill(FAILED, ["north", "south"])["south.buyer"] == 10_000
    assert valley.claims_wh() == {"north": -10_000, "south": 10_000}
    assert valley.bill(PAIR)["south.buyer"] == 0
    assert valley.claims_wh() == {}


@pytest.mark.parametrize("lie", [(10**9, 0, 10**9), (-(10**9), 0, 0), (10**9, 10**9, 0), (-9, -9, 0)])
def test_a_utility_without_trades_changes_no_debt_and_no_bill(lie):
    valley = Valley(PAIR)
    honest = valley.bill(FAILED)
    valley.lie("east", *lie)
    assert valley.bill(FAILED) == honest
    assert valley.claims_wh() == {"north": -10_000, "south": 10_000}


@pytest.mark.parametrize("trades", PAIR_IN.values(), ids=PAIR_IN)
def test_a_utility_without_trades_cannot_invent_a_miss(trades):
    valley = Valley(*trades)
    valley.lie("east", -10_000, -10_000, 0)
    assert valley.bill(PAIR)["south.buyer"] == 0
    assert valley.claims_wh() == {}


@pytest.mark.parametrize("missed_wh", [0, 10**9])
def test_an_invented_private_trade_of_two_utilities_does_not_touch_a_firm_trade(missed_wh):
    valley = Valley(PAIR)
    valley.lie("west", -(10**9), -missed_wh, 0)
    valley.lie("east", 10**9, 0, 10**9)
    assert valley.bill(PAIR)["south.buyer"] == 0
    assert valley.bill(FAILED)["south.buyer"] == 10_000
    assert [valley.claims_wh()[name] for name in ("north", "south")] == [-10_000, 10_000]


def test_a_trade_that_is_missed_at_both_ends_leaves_other_utilities_alone():
    valley = Valley(PAIR | {"west.seller": -20_000, "east.buyer": 20_000})
    missed_wh = valley.bill(PAIR | {"west.seller": 0, "east.buyer": 0})
    assert not any(missed_wh.values())
    assert valley.claims_wh().keys() == {"west", "east"}


def test_a_buyers_utility_gets_no_more_than_its_share():
    trades_wh = {"north.seller": -20_000, "south.buyer": 15_000, "east.buyer": 5_000}
    valley = Valley(trades_wh)
    valley.bill(trades_wh | {"north.seller": -12_000})
    valley.lie("east", 10**9, 0, 10**9)
    assert valley.claims_wh() == {"north": -8_000, "south": 6_000, "east": 2_000}


def test_a_waiver_needs_a_miss_that_the_buyers_utility_states():
    valley = Valley(PAIR)
    valley.bill(FAILED)
    valley.lie("north", -10_000, -10_000, -10_000, waived_nano=10**15)
    assert valley.claims_wh() == {"north": -10_000, "south": 10_000}


def test_a_waiver_ends_when_the_buyers_utility_withdraws_its_miss():
    valley = Valley(PAIR)
    valley.bill(dict.fromkeys(PAIR, 0))
    assert valley.claims_wh()["south"] == 10_000 * (1 - (SHORTFALL - PRICE) / OWED_NANO_PER_WH)
    valley.bill(FAILED, ["south"])
    assert valley.claims_wh() == {"north": -10_000, "south": 10_000}


@pytest.mark.parametrize("trades", PAIR_IN.values(), ids=PAIR_IN)
def test_a_late_reading_does_not_raise_a_strangers_bill(trades):
    firm_wh, private_wh = trades
    valley = Valley(firm_wh | {"west.seller": -8_000, "west.buyer": 8_000}, private_wh)
    assert valley.bill(PAIR | {"west.seller": 0})["south.buyer"] == 0


def test_late_readings_at_two_utilities_do_not_pass_for_a_private_trade():
    valley = Valley({"west.seller": -8_000, "west.buyer": 8_000, "east.seller": -8_000, "east.buyer": 8_000})
    assert valley.bill({"west.seller": 0, "east.buyer": 8_000}, states_private=True)["east.buyer"] == 0


def test_slots_that_were_open_at_the_upgrade_keep_the_earlier_rule():
    trades_wh = {"north.seller": -20_000, "south.buyer": 10_000, "east.buyer": 10_000}
    meters_wh = trades_wh | {"north.seller": -10_000}
    earlier, upgraded = (Valley(trades_wh, rules_version=7) for _ in range(2))
    upgraded.rules_version = 8
    upgraded.contracts.update(CONTRACTS)
    upgraded.open_period(slot_start_s=DELIVERY_S + DAY_S)
    assert "net_trades_since" in upgraded.committed.values["metering"]
    assert upgraded.bill(meters_wh) == earlier.bill(meters_wh)
    assert upgraded.claims_wh() == earlier.claims_wh() != {}


def test_the_records_of_a_day_are_dropped_with_its_last_period():
    valley = Valley(PAIR)
    valley.bill(FAILED)

    def records():
        return [
            key for key in valley.committed.values["metering"] if key.startswith(("net_trades/", "stated/"))
        ]

    run_until(valley, DELIVERY_S + DAY_S + FINAL_S)
    for name in ("north", "south"):
        assert len(records()) == 4
        page = PageOfRows(organisation=name, slot_start_s=DELIVERY_S)
        rows = valley.evaluate(utility(name), "metering:list_rows", page, Page[Row]).items
        root = merkle.root([encode(row) for row in rows]).hex()
        valley.submit(
            utility(name), "metering:archive_period", ArchivePeriod(slot_start_s=DELIVERY_S, root=root)
        )
        run_until(valley, valley.time_s + KEPT_S + 1)
    assert records() == []


def test_a_waiver_covers_only_the_energy_that_was_missed_at_both_ends():
    valley = Valley(PAIR)
    valley.bill(dict.fromkeys(PAIR, 0))
    valley.lie("north", -10_000, -10_000, -4_000, waived_nano=10**15)
    assert valley.claims_wh()["south"] == 10_000 - 4_000 * (SHORTFALL - SURPLUS) / OWED_NANO_PER_WH


def test_a_buyers_utility_is_paid_only_for_the_misses_that_it_has_reported():
    valley = Valley(PAIR)
    valley.bill(FAILED, ["north"])
    assert valley.claims_wh() == {}
    valley.lie("south", 10_000, 0, 3_000)
    assert valley.claims_wh() == {"north": -3_000, "south": 3_000}


def test_under_rules_7_one_utilitys_missed_sales_do_not_cancel_anothers_missed_purchases():
    valley = Valley(PAIR, rules_version=7)
    valley.lie("north", -10_000, -10_000, 0)
    valley.lie("east", 4_000, 4_000, 0)
    missed = valley.missed_by_others("south")
    assert list(missed.purchases_wh) == [4_000]
    assert list(missed.sales_wh) == [10_000]


def with_copy(valley):
    """Return north's statement that its seller has failed, with a copy of sums in which it has delivered."""
    copy, sums = (sums_of(valley.periods["north"], valley.homes_of("north", each)) for each in (PAIR, FAILED))
    return StateSums(slot_start_s=DELIVERY_S, sums=sums, copies=[copy])


def test_a_copy_of_older_sums_gets_the_version_before_the_new_ones_and_changes_no_debt():
    valley = Valley(PAIR, rules_version=9)
    valley.bill(FAILED, ("north", "south"))
    request = with_copy(valley)
    valley.submit(utility("north"), "metering:state_sums", request)

    refs = (SumsRef(organisation="north", slot_start_s=DELIVERY_S, version=each) for each in (2, 3))
    stored = [valley.evaluate(utility("north"), "metering:read_sums", ref, Sums) for ref in refs]
    assert stored == [*request.copies, request.sums]
    assert valley.claims_wh() == {"north": -10_000, "south": 10_000}
    assert list(valley.missed_by_others("south").sales_wh) == [10_000]


def test_a_home_gets_no_version_of_the_sums_that_its_bill_does_not_name():
    valley = Valley(PAIR, rules_version=9)
    valley.bill(FAILED, ("north", "south"))
    valley.submit(utility("north"), "metering:state_sums", with_copy(valley))
    home = caller(next(each for each in PAIR if each.startswith("north.")), "home")
    first, newest = (SumsRef(organisation="north", slot_start_s=DELIVERY_S, version=each) for each in (1, 3))

    stated = valley.evaluate(utility("north"), "metering:read_sums", first, Sums)
    assert valley.evaluate(home, "metering:read_sums", first, Sums) == stated
    with pytest.raises(NotFound):
        valley.evaluate(home, "metering:read_sums", newest, Sums)


def test_a_copy_is_checked_like_other_sums():
    valley = Valley(PAIR, rules_version=9)
    request = with_copy(valley)
    negative = replace(request.sums, surplus_wh=Int64Array([-1]))
    with pytest.raises(InvalidArgument, match="none of them negative"):
        valley.submit(utility("north"), "metering:state_sums", replace(request, copies=[negative]))


def test_rules_8_take_no_copies():
    valley = Valley(PAIR)
    with pytest.raises(ChaincodeError, match="copies"):
        valley.submit(utility("north"), "metering:state_sums", with_copy(valley))
