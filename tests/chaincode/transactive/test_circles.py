"""A session in circles goes on without faulty agents, names only what it knows, and keeps offenders out."""

import random
from hashlib import sha256

import numpy as np
import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

from chaincode.api import Context, Int64Array, InvalidArgument, Page
from chaincode.api.records import INT64_MAX, encode
from chaincode.testing import caller
from chaincode.transactive.circle_records import CircleSeat, CircleView, Conduct, Fate
from chaincode.transactive.conduct import KEPT_OUT_S, REMEMBERED_S, RESTED_S, draw
from chaincode.transactive.dropping import KEPT_SETTLED_S
from chaincode.transactive.errors import AlreadySubmitted, KeptOut, NotAParticipant
from chaincode.transactive.grid_records import DayLimits, LimitsOfDay, SetGroup, StateLimits, Window
from chaincode.transactive.masked_records import JoinMasked, MaskedView, SubmitMasked
from chaincode.transactive.messages import PageOfRecords, SessionId
from chaincode.transactive.records import Phase
from market.agents.grid.envelopes import envelopes_of
from tests.chaincode.street_ledger import HOST, Street, example_tariff
from wattloom import DAY_S

NOON_S, KWH = 1_700_049_600, 10**9
TARIFF = example_tariff(DAY_S // 2)
NOISE = [INT64_MAX // 8, 0]
GRID = caller("town.grid", "grid-operator")


class Village(Street):
    """Sessions of two slots, day after day. The contract only adds, so the answers need no masks."""

    def __init__(self, agents=16, hosted=0):
        super().__init__(
            [f"h{number:03d}" for number in range(agents + hosted)], agents=agents, time_s=NOON_S
        )
        self.at_home, self.hosted, self.days = self.parties[:agents], hosted, 0

    def open(self, *, after_days=1, **options):
        self.days += after_days
        self.advance_to(NOON_S + self.days * DAY_S)
        start_s = self.time_s + DAY_S // 2
        slots = range(start_s, start_s + 7_200, 3_600)
        self.day = LimitsOfDay(organisation="town", slot_start_s=start_s, slot_s=3_600, slots=2)
        self.id = self.open_day(slots, TARIFF, np.full(2, 0.13), in_circles=True, **options)
        return self

    def who(self, party_id):
        return HOST if party_id == HOST.party_id else caller(party_id, "home")

    def join(self, party_id, key=b"k" * 32, function="join_circle"):
        self.submit(
            self.who(party_id), f"transactive:{function}", JoinMasked(session_id=self.id, public_key=key)
        )

    def start(self, away=()):
        for each in self.having(Fate.ABSENT):
            if each not in away:
                self.join(each)
        if self.view().progress.phase is Phase.JOINING:
            self.pass_deadline()
        return self

    def view(self):
        return self.evaluate(HOST, "transactive:read_masked", SessionId(session_id=self.id), MaskedView)

    def seats(self):
        asked = PageOfRecords(session_id=self.id)
        return self.evaluate(HOST, "transactive:list_circle_seats", asked, Page[CircleSeat]).items

    def having(self, fate):
        return [each.party_id for each in self.seats() if each.fate is fate]

    def circles(self):
        found = {}
        for each in self.seats():
            if each.circle:
                found.setdefault(each.circle, []).append(each.party_id)
        return sorted(found.values())

    def circle_of(self, party_id):
        return next(each for each in self.circles() if party_id in each)

    def send(self, party_id, rows, number):
        weight = self.hosted if party_id == HOST.party_id else 1
        answer = SubmitMasked(session_id=self.id, round=number, numbers=Int64Array([*rows, 0, 0, weight]))
        self.submit(self.who(party_id), "transactive:submit_circle", answer)

    def answer(self, rows=(0, 0), *, silent=(), but=None):
        """Play a round; one in which all trade nothing ends the session."""
        number = self.view().round
        for each in self.having(Fate.COUNTED):
            if each not in silent:
                self.send(each, (but or {}).get(each, rows), number)
        while self.view().round == number and self.view().progress.phase is Phase.ITERATING:
            self.pass_deadline()
        return self

    def pass_deadline(self):
        self.advance_to(self.view().progress.deadline_s + 1)

    def limit(self, group="all", homes=(), **limits):
        if homes:
            self.submit(
                GRID, "transactive:set_group", SetGroup(organisation="town", group=group, homes=homes)
            )
        if limits:
            windows = [Window(start_s=NOON_S, end_s=NOON_S + 9 * DAY_S, **limits)]
            self.submit(
                GRID,
                "transactive:state_limits",
                StateLimits(organisation="town", group=group, windows=windows),
            )
        return self

    def state(self):
        return dict(self.committed.values["transactive"])

    def kept_out(self):
        return [each.party_id for each in self.seats() if each.kept_out_until_s]


def test_a_silent_agent_is_named_and_takes_only_its_circle_out():
    village = Village(hosted=3).open().start().answer([KWH // 10, 0])
    silent, circle = "town.h005", village.circle_of("town.h005")
    before = village.view().mu_pico_per_kwh[0]
    village.answer([KWH // 10, 0], silent=[silent])
    view = village.view()
    assert (view.progress.iteration, view.progress.participants, view.progress.awaited) == (3, 15, 13)
    assert view.mu_pico_per_kwh[0] - before == round(0.15e12 * 1.4 * 1.3 / 15)  # rho, relaxation, mean trade
    assert village.having(Fate.SILENT) == [silent]
    assert village.having(Fate.BESIDE_SILENT) == [each for each in circle if each != silent]
    with pytest.raises(NotAParticipant):
        village.send(silent, [0, 0], 3)
    assert village.answer().view().progress.phase is Phase.SETTLED


@pytest.mark.parametrize("noise", [NOISE, [57 * KWH, 0]], ids=["random", "beyond four connections"])
def test_an_impossible_sum_excludes_only_its_circle_and_blames_no_agent(noise):
    village = Village().open().start()
    village.answer(but={"town.h005": noise})
    assert (village.view().progress.phase, village.view().progress.participants) == (Phase.SETTLED, 12)
    assert village.having(Fate.IMPOSSIBLE_SUM) == village.circle_of("town.h005")
    assert (len(village.having(Fate.COUNTED)), village.kept_out()) == (12, [])


def test_an_absent_agent_makes_only_its_own_circle_wait():
    village = Village().open().start().answer()
    others = [each for each in village.circle_of("town.h005") if each != "town.h005"]
    village.open().start(away=["town.h005"]).answer()
    assert (village.having(Fate.ABSENT), village.having(Fate.WAITING)) == (["town.h005"], others)
    assert len(village.having(Fate.COUNTED)) == 12


LOW_ORDER = [
    *(number.to_bytes(32, "little") for number in (0, 1, 2**255 - 20, 2**255 - 19, 2**255 - 18, 2**255)),
    bytes.fromhex("e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800"),
    bytes.fromhex("5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f11d7"),
]


def test_every_key_that_x25519_refuses_is_refused_at_joining():
    village = Village(4).open()
    for key in LOW_ORDER:
        with pytest.raises(ValueError, match="shared key"):
            X25519PrivateKey.generate().exchange(X25519PublicKey.from_public_bytes(key))
        with pytest.raises(InvalidArgument, match="low order"):
            village.join("town.h000", key)
    assert village.start(away=["town.h000"]).answer().view().progress.phase is Phase.SETTLED


def test_the_third_silence_excludes_only_that_agent_for_a_week():
    village, silent = Village(), "town.h005"
    for day in range(3):
        village.open().start().answer(silent=[silent])
        assert village.kept_out() == [silent] * (day == 2)
    village.open()
    with pytest.raises(KeptOut):
        village.join(silent)
    assert len(village.start().answer().having(Fate.COUNTED)) == 12  # and nobody has waited for it
    village.open(after_days=KEPT_OUT_S // DAY_S).start().answer(silent=[silent])
    assert village.kept_out() == [silent]
    village.open(after_days=REMEMBERED_S // DAY_S + 1).start().answer(silent=[silent])
    assert (village.having(Fate.SILENT), village.kept_out()) == ([silent], [])


def test_a_session_waits_three_rounds_in_an_outage_and_blames_no_agent():
    village = Village(8, hosted=3)
    for _ in range(3):
        began_s = village.open().start().time_s
        village.answer(silent=village.at_home[1:])
        assert (village.time_s - began_s, village.view().progress.participants) == (4 * 61, 3)
        assert village.kept_out() == []
    village.open().start().pass_deadline()
    assert len(village.answer().having(Fate.COUNTED)) == 9
    assert village.open().start().answer(silent=[HOST.party_id]).view().progress.phase is Phase.VOID


@pytest.mark.parametrize(("stop_s", "counted"), [(70, 16), (3_600, 12)])
def test_a_stop_of_the_ledger_counts_against_no_agent_whose_answer_was_due(stop_s, counted):
    village = Village(16).open().start()
    *quick, _ = village.having(Fate.COUNTED)
    for each in quick:
        village.send(each, [KWH // 10, 0], 1)
    village.advance_to(village.time_s + stop_s)
    assert len(village.having(Fate.COUNTED)) == counted
    assert b'"faults_s":[1' not in b"".join(village.state().values())


def test_a_round_stays_open_while_answers_come_in_but_not_for_ever():
    village = Village(24).open().start()
    waiting = village.having(Fate.COUNTED)
    while village.view().progress.phase is Phase.ITERATING:
        assert len(village.having(Fate.COUNTED)) == 24
        village.advance_to(village.view().progress.deadline_s - 5)
        village.send(waiting.pop(), [0, 0], 1)
        village.pass_deadline()
    assert 900 + 3 * 60 <= village.time_s - NOON_S - DAY_S < 20 * 60
    assert village.having(Fate.SILENT) == waiting != []
    assert b'"faults_s":[1' not in b"".join(village.state().values())


@pytest.mark.parametrize(("agents", "every"), [(4, 1), (9, 2), (8, 9)])
def test_the_third_impossible_sum_in_four_weeks_excludes_the_circle_for_a_week(agents, every):
    village, noisy = Village(agents, hosted=3), "town.h002"
    for day in range(2 * every + 1):
        assert day == 0 or village.kept_out() == []
        village.open().start().answer(but={} if day % every else {noisy: NOISE})
    circle = village.circle_of(noisy)
    assert village.kept_out() == circle == village.open().having(Fate.KEPT_OUT)
    assert village.open(after_days=7).start().circle_of(noisy) == circle


def shows_one_or_two(circles, homes):
    """Tell whether a combination of these sums holds only one or two homes, if plans never change."""
    sums = np.array([[each in circle for each in homes] for circle in circles], dtype=float).reshape(
        -1, len(homes)
    )
    unknown = np.eye(len(homes)) - np.linalg.pinv(sums) @ sums
    pairs = np.outer(unknown.diagonal(), unknown.diagonal()) - unknown**2
    return bool((pairs + np.eye(len(homes)) < 1e-9).any())


def test_the_privacy_check_detects_sums_that_reveal_one_or_two_homes():
    assert [shows_one_or_two(["abcd", each], "abcdefg") for each in ("abc", "abce", "abef")] == [
        True,
        True,
        False,
    ]


@pytest.mark.parametrize("seed", range(3))
def test_no_sums_of_a_month_of_noise_silence_and_moves_show_one_or_two_homes(seed, monkeypatch):
    lot = property(lambda ctx: sha256(f"{seed}/{ctx.block.height}".encode()).hexdigest())
    monkeypatch.setattr(Context, "block_hash", lot)  # a ledger in memory has one hash for all blocks
    village, chance, seen = Village(14, hosted=3), random.Random(seed), set()
    for day in range(30):
        away = village.at_home[8 + 3 * (day // 10) :] + village.at_home[: day // 5 % 3]
        village.open().start(away=away + [each for each in village.at_home if chance.random() < 0.03])
        seen |= set(map(tuple, village.circles()))
        silent = [each for each in village.at_home if chance.random() < 0.03]
        village.answer(silent=silent, but={} if day % 2 else {"town.h005": NOISE})
    assert len(seen) > 2
    assert not shows_one_or_two(seen, village.at_home)


def test_no_sums_of_any_history_of_joins_and_leaves_show_one_or_two_homes():
    moved = 0
    for chance in map(random.Random, range(100)):
        homes = [f"h{at}" for at in range(chance.randint(3, 30))]
        known, there, seen = dict.fromkeys(homes, Conduct()), set(homes[::3]), set()
        for now_s in range(0, 60 * DAY_S, 2 * DAY_S):
            there ^= {each for each in homes if chance.random() < 0.08}
            joined = chance.sample(sorted(there), len(there))
            places = [{each: chance.randrange(count) for each in joined} for count in (2, 1)]
            circles = draw({each: known[each] for each in joined}, places, now_s=now_s)
            seated = [each for circle in circles for each in circle]
            assert len(seated) == len(there.intersection(seated))
            assert all(3 <= len(circle) <= 7 for circle in circles)
            assert sum(not known[each].circle for each in there.difference(seated)) < 3
            moved += sum(known[each].circle not in ([], circle) for circle in circles for each in circle)
            known |= {each: Conduct(circle=circle, seen_s=now_s) for circle in circles for each in circle}
            seen |= set(map(tuple, circles))
        assert not shows_one_or_two(seen, homes)
    assert moved > 100


def test_a_circle_that_loses_an_agent_resumes_with_three_newcomers_or_after_a_pause():
    village = Village(7, hosted=3)
    gone, later = village.at_home[:1], village.at_home[4:]
    village.open().start(away=later).answer()
    assert village.open(after_days=4).start(away=gone + later[:1]).having(Fate.WAITING) == [
        *village.at_home[1:4],
        *later[1:],
    ]
    assert village.open().start(away=gone).circles() == [village.at_home[1:]]
    assert village.open(after_days=RESTED_S // DAY_S - 1).start(away=gone + later).circles() == []
    assert village.open(after_days=2).start(away=gone + later).circles() == [village.at_home[1:4]]


def test_new_circles_follow_feeders_and_an_old_circle_counts_only_in_groups_that_contain_it():
    village = Village(8)
    east, west = village.at_home[:4], village.at_home[4:]
    assert village.limit("east", east).open().start().answer().circles() == [east, west]
    village.limit("wider", [*east, west[0]], import_w=9_000).open().start()
    assert village.circles() == [east, west]
    assert (
        village.answer([0] * 4)
        .evaluate(HOST, "transactive:read_limits", village.day, DayLimits)
        .groups[1]
        .plan.homes
        == east
    )


def play_slowly(village, delays_s):
    """Play rounds that never converge, in which some answer so long after all others."""
    while (view := village.view()).progress.phase is Phase.ITERATING and view.round < 20:
        for each in sorted(village.having(Fate.COUNTED), key=lambda each: delays_s.get(each, 0)):
            village.advance_to(max(village.time_s, view.progress.deadline_s - 60 + delays_s.get(each, 0)))
            village.send(each, [KWH // 10, 0], view.round)
    return village


def test_an_agent_that_always_answers_at_the_deadline_is_dropped_and_later_excluded():
    village, slow = Village(8, hosted=3), "town.h005"
    for day in range(3):
        play_slowly(village.open().start(), {slow: 60})
        assert (village.view().progress.iteration, village.having(Fate.SILENT)) == (20, [slow])
        assert village.time_s - NOON_S - village.days * DAY_S == 3 * 60
        assert village.kept_out() == [slow] * (day == 2)


@pytest.mark.parametrize("delays_s", [{"town.h002": 10}, {"town.h002": 35, HOST.party_id: 40}])
def test_a_slow_agent_stays_in_if_it_is_quick_enough_or_the_coordinator_is_as_slow(delays_s):
    assert len(play_slowly(Village(4, hosted=3).open().start(), delays_s).having(Fate.COUNTED)) == 5


def test_a_false_flow_is_bounded_by_its_circles_connections_and_forces_no_home_past_a_limit():
    chance, passed = random.Random(0), 0
    for _ in range(16):
        village = Village(3, hosted=6).limit(import_w=9_000, export_w=4_500).open().start()
        lie_kwh, own_wh = (
            chance.randint(-170, 170) // chance.choice([1, 4]),
            [chance.randint(-2_000, 2_000), 0],
        )
        but = {"town.h000": [0, 0, lie_kwh * KWH, 0], HOST.party_id: [0, 0, 6 * own_wh[0] * 10**6, 0]}
        village.answer([0] * 4, but=but)
        assert bool(village.having(Fate.IMPOSSIBLE_SUM)) == (abs(lie_kwh) > 3 * 14)
        while village.view().progress.phase is Phase.ITERATING:
            village.advance_to(village.view().progress.deadline_s)
            village.answer([0] * 4, but=but)
        limits = village.evaluate(HOST, "transactive:read_limits", village.day, DayLimits)
        hosted = village.parties[3:]
        found = envelopes_of(limits, hosted, dict.fromkeys(hosted, own_wh), 2)
        assert found.upper_wh.min() >= max(-4_500 / 9, min(own_wh))
        assert found.lower_wh.max() <= min(9_000 / 9, max(own_wh))
        passed += abs(limits.groups[0].plan.flow_wh[0]) > 20_000
    assert passed > 1


def test_under_the_peak_rule_a_false_flow_does_not_restrict_a_homes_own_plan():
    village = (
        Village(3, hosted=3)
        .open(keeps_peak=True)
        .start()
        .answer([0] * 6, but={"town.h000": [0, 0, 40 * KWH, 0, 0, 0]})
    )
    while village.view().progress.phase is Phase.ITERATING:
        village.advance_to(village.view().progress.deadline_s)
        village.answer([0] * 4, but={"town.h000": [0, 0, 40 * KWH, 0]})
    limits = village.evaluate(HOST, "transactive:read_limits", village.day, DayLimits)
    assert limits.groups[0].plan.flow_wh == [40_000, 0]
    assert envelopes_of(limits, ["town.h004"], {"town.h004": [700, 0]}, 2).upper_wh[0, 0] == pytest.approx(
        700
    )


def test_circles_stay_the_same_from_day_to_day():
    village = Village().open().start().answer()
    first = village.circles()
    village.open().start(away=["town.h005"]).answer(silent=["town.h009"])
    assert village.open().start().circles() == first
    assert list(map(len, first)) == [4] * 4


def test_no_sum_has_fewer_than_three_hosted_homes_or_homes_of_one_feeder():
    village = Village(9, hosted=2)
    village.limit("east", village.at_home[:2], import_w=9_000).limit(
        "west", village.at_home[2:5], import_w=9_000
    )
    village.open().start()
    assert village.having(Fate.TOO_FEW) == [HOST.party_id, *village.at_home[:2]]
    assert village.circles() == [village.at_home[2:5], village.at_home[5:]]
    assert [each.hosted for each in village.view().masking.groups] == [0, 3]
    village.answer([0] * 6, but={"town.h008": [0, 0, 0, 0, KWH, 0]})  # a flow on a feeder that is not its own
    assert village.having(Fate.IMPOSSIBLE_SUM) == village.at_home[5:]


def test_the_peak_is_that_of_the_homes_that_are_left():
    village = Village(12).open(keeps_peak=True).start().answer([KWH, 0, 0, 0, 2 * KWH, KWH])
    assert village.view().congestion.peak_wh == 12 * 2_001
    village.answer([KWH, 0, 0, 0], silent=["town.h005"])
    assert (village.view().congestion.peak_wh, village.view().masking.groups[0].hosted) == (8 * 2_001, 8)


def test_what_an_agent_reads_and_writes_does_not_grow_with_the_session():
    def size(agents):
        village = Village(agents).open(keeps_peak=True).start()
        before = village.state()
        village.send("town.h005", [0] * 6, 1)
        with pytest.raises(AlreadySubmitted):
            village.send("town.h005", [0] * 6, 1)
        written = [value for key, value in village.state().items() if before.get(key) != value]
        asked = SessionId(session_id=village.id)
        read = village.evaluate(village.who("town.h005"), "transactive:read_circle", asked, CircleView)
        assert sorted(read.view.masking.public_keys) == village.circle_of("town.h005")
        return len(encode(read)) + sum(map(len, written))

    assert size(96) - size(8) < 20  # digits of counts


def test_joining_a_session_of_circles_through_the_old_function_is_refused():
    village = Village(4, hosted=3).open()
    assert (village.view().masking.agents, village.view().masking.public_keys) == ([], {})
    with pytest.raises(NotAParticipant):
        village.join("town.h000", function="join_masked")
    with pytest.raises(InvalidArgument, match="call join_circle"):
        village.join(HOST.party_id, function="join_masked")


def test_old_sessions_and_agents_that_have_left_leave_the_state():
    village = Village(8).open(keeps_peak=True).start().answer([0] * 6)
    first, gone = village.id, village.at_home[0]
    village.open(after_days=max(KEPT_SETTLED_S, RESTED_S) // DAY_S + 2).start(away=[gone])
    assert [key for key in village.state() if first in key] == [f"dropped/{first}"]
    assert sum(key.startswith("conduct/") for key in village.state()) == 7
