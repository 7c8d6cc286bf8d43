from market.billing.bills.inputs import per_slot
from market.holds.declarations import PrivateTrade

SLOTS = range(0, 3_600, 900)


def trade(party_id, energy_wh, starts_at_s, ends_at_s):
    return PrivateTrade(
        party_id=party_id,
        commitment_id="00" * 32,
        purse="north." + "00" * 32,
        partner="north",
        term=1,
        energy_wh=energy_wh,
        starts_at_s=starts_at_s,
        ends_at_s=ends_at_s,
    )


def test_a_trade_flows_evenly_over_its_time_and_no_watt_hour_is_lost():
    told = [trade("n.a", 1_001, 450, 2_250), trade("n.b", -1_001, 450, 2_250), trade("n.x", 5, 0, 900)]
    assert per_slot(told, ["n.a", "n.b"], SLOTS).tolist() == [[250, 500, 251, 0], [-250, -500, -251, 0]]


def test_what_flows_outside_the_period_belongs_to_another():
    told = [trade("n.a", 1_000, 2_700, 4_500)]
    assert per_slot(told, ["n.a"], SLOTS).tolist() == [[0, 0, 0, 500]]
    assert per_slot(told, ["n.a"], range(3_600, 7_200, 900)).tolist() == [[500, 0, 0, 0]]
