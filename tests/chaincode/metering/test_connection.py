"""A home promises no more than its connection carries, whatever the markets and their slots."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from chaincode.api import Mandate
from chaincode.api.records import decode
from chaincode.metering import connection, keys
from chaincode.metering.connection import ROUNDING_WH, Promise
from chaincode.metering.errors import BeyondCapacity
from chaincode.metering.records import Promised
from tests.chaincode.metering.world import DELIVERY_S, HOUR_S, World

LIMIT_WH = 10_000
"""What a connection of the tests' homes carries in an hour."""


class Connection:
    """One home's promises, in short."""

    def __init__(self):
        self.world = World(1)
        self.party_id = self.world.homes[0].party_id

    def _ctx(self, overlay):
        return self.world._context(self.world.homes[0], overlay)

    def promise(self, *, buying=0, selling=0, start_s=DELIVERY_S, slot_s=HOUR_S):
        overlay = self.world._next_block()
        slots = range(start_s, start_s + slot_s, slot_s)
        connection.promise(self._ctx(overlay), self.party_id, Promise(slots, [buying], [selling]))
        self.world._commit(overlay)

    def promised_wh(self) -> list[int]:
        """Return what the home has promised to buy in the quarter hours of the first hour."""
        state = self.world.committed.values.get("metering", {})
        at = DELIVERY_S % 86_400 // 900
        found = state.get(keys.promised(self.party_id, DELIVERY_S // 86_400))
        return list((decode(found, Promised).buying_wh.values if found else ()) or (0,) * 96)[at : at + 4]

    def room_wh(self, *, start_s=DELIVERY_S, slot_s=HOUR_S, slots=1):
        starts = range(start_s, start_s + slots * slot_s, slot_s)
        return connection.room_wh(self._ctx(self.world._next_block()), self.party_id, starts)


@pytest.fixture
def wire():
    return Connection()


def test_promises_add_up_to_what_the_connection_carries(wire):
    wire.promise(buying=9_999)
    wire.promise(buying=1)
    with pytest.raises(BeyondCapacity) as refusal:
        wire.promise(buying=1)
    assert refusal.value.details == {"limit_wh": LIMIT_WH, "promised_wh": LIMIT_WH}
    wire.promise(selling=LIMIT_WH)


def test_a_short_slot_gets_a_proportional_share_of_the_hourly_connection_limit(wire):
    with pytest.raises(BeyondCapacity):
        wire.promise(buying=2_501, slot_s=900)
    wire.promise(buying=2_500, slot_s=900)
    with pytest.raises(BeyondCapacity):
        wire.promise(buying=7_500)
    wire.promise(buying=4 * ROUNDING_WH // 2)


def test_released_energy_can_be_promised_again(wire):
    wire.promise(buying=LIMIT_WH)
    wire.promise(buying=-7_001)
    assert wire.room_wh() == 7_001
    wire.promise(buying=7_001)


def test_the_remaining_capacity_is_that_of_the_busiest_slot_in_either_direction(wire):
    wire.promise(selling=4_000, start_s=DELIVERY_S + HOUR_S)
    assert wire.room_wh(slots=1) == LIMIT_WH
    assert wire.room_wh(slots=3) == 6_000


@given(st.lists(st.tuples(st.integers(1, 9_000), st.sampled_from([900, 1_800, 3_600]), st.integers(0, 3))))
def test_no_quarter_hour_is_ever_promised_beyond_the_connection(orders):
    wire = Connection()
    for energy_wh, slot_s, place in orders:
        start_s = DELIVERY_S + place * 900 // slot_s * slot_s
        try:
            wire.promise(buying=energy_wh, start_s=start_s, slot_s=slot_s)
        except BeyondCapacity:
            continue
    assert max(wire.promised_wh()) <= 2_500 + ROUNDING_WH
    assert sum(wire.promised_wh()) <= LIMIT_WH


@pytest.mark.parametrize(("mandate_wh", "limit_wh"), [(3_000, 3_000), (50_000, LIMIT_WH)])
def test_an_agent_may_promise_no_more_than_its_mandate_and_the_connection_allow(world, mandate_wh, limit_wh):
    mandate = Mandate(limit_wh=mandate_wh, highest_nano_per_wh=9, lowest_nano_per_wh=1)
    agent = replace(world.homes[0], mandate=mandate)
    assert connection.hourly_limit_wh(world.context(agent), agent.party_id) == limit_wh


def test_a_home_that_has_promised_all_its_connection_carries_has_no_room_left():
    home = Connection()
    home.promise(selling=LIMIT_WH)
    with pytest.raises(BeyondCapacity):
        connection.room_wh(
            home.world.context(), home.party_id, range(DELIVERY_S, DELIVERY_S + HOUR_S, HOUR_S)
        )
