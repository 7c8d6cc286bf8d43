"""Two utilities sign a charter, and one leaves it."""

import time

from chaincode.api import Page
from chaincode.metering.joint_debts import JointEntries, JointMonth
from chaincode.metering.joint_records import Community, LeaveCharter, PageOfCharters, SignedCharter
from chaincode.metering.records import PeriodRef
from tests.chaincode.metering.valley import charter_of

DAY_S = 86_400


def test_a_community_exists_from_the_last_signature_until_a_member_leaves(town):
    start_s = (int(time.time()) // DAY_S + 3_000) * DAY_S
    charter = charter_of("east", "north", start_s=start_s)
    east, north = (town.member("utility", "utility", organisation=name) for name in charter.organisations)
    first_day = PeriodRef(organisation="north", slot_start_s=start_s)
    east.submit("metering:sign_charter", charter)
    assert north.refusal("metering:read_community", first_day, query=True).code == "NOT_FOUND"
    signed = north.submit("metering:sign_charter", charter, SignedCharter).result
    assert signed in east.query("metering:list_charters", PageOfCharters(), Page[SignedCharter]).items
    assert north.query("metering:read_community", first_day, Community).members == ["east", "north"]
    east.submit("metering:leave_charter", LeaveCharter(charter_id=charter.charter_id, from_s=start_s))
    assert north.refusal("metering:read_community", first_day, query=True).code == "NOT_FOUND"
    month = JointMonth(
        organisation="north", partner="east", from_day=0, until_day=31, from_s=0, until_s=DAY_S
    )
    assert north.query("metering:read_joint_entries", month, JointEntries).entries == []
