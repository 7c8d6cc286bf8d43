"""The grid operator's groups and limits, on both engines."""

from chaincode.transactive.grid_records import DayLimits, LimitsOfDay, SetGroup, StateLimits, Window

FAR_S = 9_000_000_000


def test_a_home_reads_the_limit_that_the_grid_operator_has_stated_for_its_group(town):
    grid, [home] = (
        town.member("grid", "grid-operator", organisation="east"),
        town.homes(1, organisation="east"),
    )
    name, window = town.name("feeder"), Window(start_s=FAR_S, end_s=FAR_S + 900, import_w=8_000)
    grid.submit("transactive:set_group", SetGroup(organisation="east", group=name, homes=[home.party_id]))
    grid.submit("transactive:state_limits", StateLimits(organisation="east", group=name, windows=[window]))
    asked = LimitsOfDay(organisation="east", slot_start_s=FAR_S, slot_s=900, slots=2)
    found = {
        each.limits.group: each for each in home.query("transactive:read_limits", asked, DayLimits).groups
    }
    assert (found[name].limits.import_wh, found[name].plan) == ([2_000, None], None)
    grid.submit("transactive:set_group", SetGroup(organisation="east", group=name, homes=[]))
