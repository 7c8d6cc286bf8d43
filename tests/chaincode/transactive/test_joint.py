"""A joint session has no leader, and goes on without a utility that fails."""

import numpy as np
import pytest

from chaincode.api import Int64Array, InvalidArgument, Page
from chaincode.api.records import INT64_MAX, organisation_of
from chaincode.metering.records import Period, PeriodRef
from chaincode.testing import caller
from chaincode.transactive.circle_records import CircleSeat, CircleView, Fate
from chaincode.transactive.dropping import KEPT_SETTLED_S
from chaincode.transactive.errors import AlreadyJoined, CannotEnter, NotAParticipant
from chaincode.transactive.grid_records import DayLimits, LimitsOfDay, StateLimits, Window
from chaincode.transactive.joint_records import JOINT_PAGES, EnterJoint
from chaincode.transactive.joint_terms import first_terms, with_tolerances
from chaincode.transactive.masked_records import InviteMasked, JoinMasked, MaskedView, SubmitMasked
from chaincode.transactive.messages import PageOfRecords, Receipt, SessionId
from chaincode.transactive.records import Phase
from market.transactive.terms import masked_terms
from tests.chaincode.joint_ledger import JointLedger, charter_of, officer
from tests.chaincode.street_ledger import example_tariff
from wattloom import DAY_S

START_S, KWH, CENT = 1_700_092_800, 10**9, 10**10
NOON_S, SLOTS = START_S - DAY_S // 2, range(START_S, START_S + 7_200, 3_600)
MEMBERS, HOMES = ("east", "north", "west"), [f"h{number}" for number in range(8)]
CHARTER = charter_of(MEMBERS, start_s=START_S, slot_s=3_600)


class Valley(JointLedger):
    """Three members and an outsider, at noon. The contract only adds, so the answers need no masks."""

    def __init__(self, at_s=NOON_S):
        super().__init__(dict.fromkeys((*MEMBERS, "south"), HOMES), CHARTER)
        for name in (*MEMBERS, "south"):
            self.open_day(name, SLOTS)
        self.advance_to(at_s)

    def enter(self, name, *, hosted=3, agents=0, cents=10, **changes):
        homes = [f"{name}.{each}" for each in HOMES[: hosted + agents]]
        entry = {
            "slot_start_s": START_S,
            "homes": homes,
            "agents": homes[:agents],
            "start_price_pico_per_kwh": Int64Array([cents * CENT]),
            "price_cap_nano_per_wh": 30_000 * cents,
        }
        receipt = self.call(officer(name), "transactive:enter_joint", EnterJoint(**entry | changes), Receipt)
        self.id = receipt.session_id
        return self

    def who(self, party_id):
        return caller(party_id, "coordinator" if party_id.endswith("coordinator") else "home")

    def join(self, party_id):
        joining = JoinMasked(session_id=self.id, public_key=b"k" * 32)
        self.submit(self.who(party_id), "transactive:join_circle", joining)

    def join_all(self):
        for each in self.having(Fate.ABSENT):
            self.join(each)
        return self

    def view(self):
        asked = SessionId(session_id=self.id)
        return self.evaluate(officer("east"), "transactive:read_masked", asked, MaskedView)

    def view_of(self, party_id):
        asked = SessionId(session_id=self.id)
        return self.evaluate(self.who(party_id), "transactive:read_circle", asked, CircleView).view

    def seats(self):
        asked = PageOfRecords(session_id=self.id)
        return self.evaluate(officer("east"), "transactive:list_circle_seats", asked, Page[CircleSeat]).items

    def having(self, fate):
        return [each.party_id for each in self.seats() if each.fate is fate]

    def answer(self, trade=0, *, silent=(), but=None):
        """Play a round in which each home trades so much in the first slot, and has a flow of 1 kWh."""
        view = self.view()
        for each in set(self.having(Fate.COUNTED)) - set(silent):
            homes = self.view_of(each).masking.hosted if each.endswith("coordinator") else 1
            flows = [homes * KWH] * 2 * (view.masking.rows(view.progress.iteration) - 1)
            numbers = Int64Array([(but or {}).get(each, homes * trade), 0, *flows, 0, 0, homes])
            answer = SubmitMasked(session_id=self.id, round=view.round, numbers=numbers)
            self.submit(self.who(each), "transactive:submit_circle", answer)
        while self.view().round == view.round and self.view().progress.phase is Phase.ITERATING:
            self.pass_deadline()
        return self

    def pass_deadline(self):
        self.advance_to(self.view().progress.deadline_s + 1)
        return self

    def period(self, name):
        ref = PeriodRef(organisation=name, slot_start_s=START_S)
        return self.evaluate(officer(name), "metering:read_period", ref, Period)

    def limit(self, name):
        windows = [Window(start_s=START_S, end_s=START_S + DAY_S, import_w=9_000)]
        limits = StateLimits(organisation=name, group="all", windows=windows)
        self.submit(officer(name, "grid-operator"), "transactive:state_limits", limits)

    def limits(self, name):
        asked = LimitsOfDay(organisation=name, slot_start_s=START_S, slot_s=3_600, slots=2)
        return self.evaluate(officer(name), "transactive:read_limits", asked, DayLimits).groups[0]


def all_entered(**options):
    valley = Valley()
    for name in MEMBERS:
        valley.enter(name, **options)
    return valley.join_all()


def test_all_utilities_homes_move_one_price_and_every_period_gets_it():
    valley = Valley().enter("north", hosted=4, cents=16).enter("west", cents=8).join_all()
    assert valley.view().progress.phase is Phase.JOINING, "east may still come"
    valley.enter("east", hosted=5, cents=6).join_all()
    assert valley.view().mu_pico_per_kwh.values == (10 * CENT, 10 * CENT)
    assert valley.view().session.terms.price_cap_nano_per_wh == 480_000
    # 1.4 times the imbalance of 1 kWh, shared by 12 homes, at 15 cents: the price rises by 1.75 cents.
    valley.answer(but={"north.coordinator": 3 * KWH, "west.coordinator": -2 * KWH}).answer()
    assert (valley.view().progress.phase, valley.view().progress.participants) == (Phase.SETTLED, 12)
    for name in MEMBERS:
        period = valley.period(name)
        assert (period.session_id, list(period.plan_nano_per_wh)) == (valley.id, [117_500, 100_000])


def test_the_order_in_which_utilities_enter_does_not_change_the_session():
    views = []
    for names in (MEMBERS, MEMBERS[::-1]):
        valley = Valley()
        for name in names:
            valley.enter(name, hosted=len(name), cents=3 * len(name))
        views.append(valley.join_all().view())
    assert views[0] == views[1]
    assert views[0].session.coordinator == ""


def test_the_default_terms_are_those_of_a_utilitys_own_session():
    slots = range(START_S, START_S + DAY_S, 900)
    own = masked_terms(example_tariff(900), slots, homes=200, start_price_per_kwh=np.zeros(1))
    joint = with_tolerances(first_terms(CHARTER.planning, slots, pace=1), homes=200)
    for name in ("rho_nano", "primal_tolerance_nano_kwh", "dual_tolerance_nano_per_kwh", "max_iterations"):
        assert getattr(joint, name) == pytest.approx(getattr(own, name), rel=1e-5)


def test_the_others_start_without_a_utility_that_does_not_come():
    valley = Valley().enter("east").enter("north").join_all().pass_deadline()
    assert valley.time_s == NOON_S + 901
    with pytest.raises(CannotEnter, match="is over"):
        valley.enter("west")
    assert valley.answer().view().progress.phase is Phase.SETTLED
    assert [bool(valley.period(name).session_id) for name in MEMBERS] == [True, True, False]


@pytest.mark.parametrize(
    ("fault", "fate"),
    [
        ({"silent": ["north.coordinator"]}, Fate.SILENT),
        ({"but": {"north.coordinator": INT64_MAX // 8}}, Fate.IMPOSSIBLE_SUM),
    ],
)
def test_a_host_that_fails_takes_only_its_hosted_homes_out(fault, fate):
    valley = all_entered(hosted=4, agents=3).answer(KWH // 10)
    before = valley.view_of("north.h0")
    valley.answer(KWH // 10, **fault)
    view = valley.view()
    assert valley.having(fate) == ["north.coordinator"]
    assert (view.progress.iteration, view.progress.participants, view.masking.groups[0].hosted) == (3, 17, 17)
    assert view.congestion.peak_wh == 17 * 1_001
    after = valley.view_of("north.h0")
    assert (after.session, after.masking) == (before.session, before.masking), "else agents stop answering"
    assert valley.answer().view().progress.phase is Phase.SETTLED
    assert valley.period("north").plan_nano_per_wh == valley.period("east").plan_nano_per_wh


def test_a_host_has_time_to_restart():
    valley = all_entered()
    began_s = valley.time_s
    valley.answer(KWH // 10, silent=["west.coordinator"])
    assert valley.time_s - began_s > 4 * CHARTER.planning.round_s


def test_a_circle_never_has_agents_of_two_utilities():
    circles = {}
    for seat in all_entered(hosted=3, agents=5).seats():
        circles.setdefault(seat.circle, []).append(organisation_of(seat.party_id))
    assert sorted(circles.values()) == sorted([name] * size for name in MEMBERS for size in (1, 5))


def test_a_utility_with_fewer_than_three_homes_sends_no_plan_and_is_not_awaited():
    valley = Valley().enter("east", hosted=2, agents=2).enter("north", hosted=1)
    for party_id in ("east.coordinator", "east.h0", "north.coordinator"):
        with pytest.raises(NotAParticipant):
            valley.join(party_id)
    assert valley.view_of("east.h0").masking.too_few_agents
    assert valley.view_of("east.coordinator").masking.hosted == 0
    valley.enter("west", hosted=0, agents=3).join_all()
    assert not valley.view_of("west.h0").masking.too_few_agents
    assert (valley.time_s, valley.answer().view().progress.participants) == (NOON_S, 3)
    assert valley.period("north").plan_nano_per_wh


@pytest.mark.parametrize(
    ("name", "at_s", "reason"),
    [
        ("south", NOON_S, "in no joint community"),
        ("east", NOON_S - 601, "not opened yet"),
        ("east", NOON_S + 601, "is over"),
        ("north", NOON_S, "has set limits"),
    ],
)
def test_a_utility_that_cannot_enter_keeps_its_period_free(name, at_s, reason):
    valley = Valley(at_s)
    valley.limit("north")
    with pytest.raises(CannotEnter, match=reason):
        valley.enter(name)
    assert not valley.period(name).session_id


def test_a_utility_enters_once_and_only_with_its_own_homes():
    valley = Valley().enter("east")
    with pytest.raises(AlreadyJoined):
        valley.enter("east")
    with pytest.raises(InvalidArgument, match="for homes of north"):
        valley.enter("north", homes=["east.h5", "north.h0"])
    page = InviteMasked(session_id=JOINT_PAGES, page=0, homes=["north.h0", "north.h1"])
    valley.submit(officer("north"), "transactive:invite_masked", page)
    valley.enter("north", homes=["north.h2", "north.h3"], pages=1)
    assert valley.view_of("north.coordinator").masking.hosted == 4


def test_a_limit_stated_after_the_session_gets_no_plan_and_leaves_other_utilities_unchanged():
    valley = all_entered().answer()
    valley.limit("north")
    assert valley.limits("north").plan is None
    assert (valley.limits("east").plan.size, valley.limits("east").plan.flow_wh) == (9, [9_000, 9_000])


@pytest.mark.parametrize("hosted", [3, 2])
def test_a_settled_or_void_session_leaves_the_state(hosted):
    valley = all_entered(hosted=hosted).answer()
    assert valley.view().progress.phase is (Phase.SETTLED if hosted == 3 else Phase.VOID)
    valley.advance_to(SLOTS.stop + KEPT_SETTLED_S + 1)
    assert [key for key in valley.committed.values["transactive"] if not key.startswith("dropped/")] == []
