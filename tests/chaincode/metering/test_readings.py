"""The ledger has hashes of readings: who may vouch for them, and what a better one does."""

import pytest

from chaincode.api import Forbidden, InvalidArgument, NotFound
from chaincode.metering.errors import AlreadyMeasured, MeterSignatureRefused, NotYetDelivered, WindowClosed
from chaincode.metering.records import Commitments, Quality
from chaincode.testing import caller
from tests.chaincode.metering.world import AGENT, CORRECT_S, UTILITY, of
from tests.chaincode.settling import digest_of
from tests.chaincode.transactive.community import AUDITOR, COORDINATOR


@pytest.fixture
def delivered(world):
    """A period of two slots is over; the first home's meter was installed before it."""
    world.meter = world.install(world.homes[0])
    world.deliver(world.open_period(slots=2))
    return world


def refused(world, error, call, *arguments, **named):
    before = world.state()
    with pytest.raises(error) as refusal:
        call(*arguments, **named)
    assert world.state() == before
    return refusal.value


def commitments(world, home, *, by=None) -> Commitments:
    return world.evaluate(by or home, "metering:read_commitments", of(home), Commitments)


def test_no_reading_is_ever_in_a_record_or_an_event(delivered):
    home = delivered.homes[0]
    delivered.vouch(home, [7_654, 321])
    delivered.settle({home.party_id: [7_654, 321], delivered.homes[1].party_id: [5, 6]})
    delivered.advance_to(delivered.time_s + CORRECT_S)
    packed = [digest_of([7_654, 321]).encode()]
    written = [
        *(event.payload for event in delivered.events),
        *(value for records in delivered.committed.values.values() for value in records.values()),
    ]
    assert any(packed[0] in each for each in written)
    assert not any(b"7654" in each for each in written)


def test_only_the_metering_agent_of_a_homes_organisation_can_vouch_for_its_readings(delivered):
    home = delivered.homes[0]
    digest = delivered.vouch(home, [1, 2])
    assert commitments(delivered, home) == Commitments(signed=None, measured=digest)
    for who in (home, delivered.homes[1], UTILITY, COORDINATOR):
        refused(delivered, Forbidden, delivered.vouch, home, [1, 2], by=who)
    refused(delivered, NotFound, delivered.vouch, home, [1, 2], by=caller("south.meters", "meter-agent"))


def test_a_home_hands_in_what_its_meter_has_signed(delivered):
    home = delivered.homes[0]
    digest = delivered.vouch(home, [1, 2], by=home, meter=delivered.meter)
    assert commitments(delivered, home) == Commitments(signed=digest, measured=None)
    assert delivered.bill_for(home, [1, 2]).quality is Quality.SIGNED


def test_a_meter_signs_for_its_own_home_alone(delivered):
    other = delivered.homes[1]
    refused(delivered, NotFound, delivered.vouch, other, [1, 2], by=other, meter=delivered.meter)
    delivered.install(other)
    error = refused(
        delivered, InvalidArgument, delivered.vouch, other, [1, 2], by=other, meter=delivered.meter
    )
    assert "installed after the period" in str(error)


def test_a_signature_of_another_meter_is_refused(world):
    one, other = world.homes
    world.install(one)
    foreign = world.install(other)
    world.deliver(world.open_period())
    refused(world, MeterSignatureRefused, world.vouch, one, [1], by=one, meter=foreign)


def test_hashes_are_accepted_from_the_end_of_the_period_until_the_window_closes(world):
    home, period = world.homes[0], world.open_period()
    world.advance_to(period.end_s - 1)
    refused(world, NotYetDelivered, world.vouch, home, [1])
    world.advance_to(period.end_s + CORRECT_S)
    world.vouch(home, [1])
    world.advance_to(period.end_s + CORRECT_S + 1)
    assert refused(world, WindowClosed, world.vouch, home, [1]).details == {"closed_s": period.closes_s}


def test_a_worse_reading_replaces_no_better_one(delivered):
    home = delivered.homes[0]
    assert delivered.bill_for(home, [1, 2]).quality is Quality.STATED
    delivered.vouch(home, [3, 4])
    assert delivered.bill_for(home, [3, 4]).quality is Quality.MEASURED
    refused(delivered, AlreadyMeasured, bill_again, delivered, home, [1, 2])
    delivered.vouch(home, [5, 6], meter=delivered.meter)
    assert delivered.bill_for(home, [5, 6]).quality is Quality.SIGNED
    refused(delivered, AlreadyMeasured, bill_again, delivered, home, [3, 4])


def bill_again(world, home, row):
    """Bill by the sums that are there, so that a refusal leaves no trace."""
    world.bill_by(world.owed(home).sums, {home.party_id: (row, 0)})


def test_a_second_signed_hash_does_not_lower_the_quality_of_a_bill(delivered):
    """Another hash of the same meter leaves the bill's quality, and its corrections, as they were."""
    home = delivered.homes[0]
    delivered.vouch(home, [5, 6], meter=delivered.meter)
    delivered.bill_for(home, [5, 6])
    delivered.vouch(home, [9, 9], by=home, meter=delivered.meter)
    assert delivered.bill_for(home, [5, 6]).quality is Quality.SIGNED


def test_only_the_home_its_utility_its_metering_agent_and_auditors_can_read_its_hashes(delivered):
    home = delivered.homes[0]
    digest = delivered.vouch(home, [1, 2])
    for who in (home, UTILITY, AGENT, AUDITOR):
        assert commitments(delivered, home, by=who).measured == digest
    for who in (delivered.homes[1], COORDINATOR, caller("south.utility", "utility")):
        with pytest.raises(Forbidden):
            commitments(delivered, home, by=who)


def test_a_neighbour_cannot_hand_in_a_homes_signed_reading(delivered):
    home, neighbour = delivered.homes
    refused(delivered, Forbidden, delivered.vouch, home, [1, 2], by=neighbour, meter=delivered.meter)
