"""A session in circles goes on without faulty agents, names only what it knows, and keeps offenders out."""

import random

import numpy as np
import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from hypothesis import given, settings
from hypothesis import strategies as st

from benchmarks.masked_session import HOST, Street, example_tariff
from chaincode.api import Int64Array, InvalidArgument, Page
from chaincode.api.records import INT64_MAX, encode
from chaincode.testing import caller
from chaincode.transactive.circle_records import CircleSeat, CircleView, Conduct, Fate
from chaincode.transactive.conduct import KEPT_OUT_S, REMEMBERED_S, draw
from chaincode.transactive.dropping import KEPT_SETTLED_S
from chaincode.transactive.errors import AlreadySubmitted, KeptOut, NotAParticipant
from chaincode.transactive.grid_records import SetGroup, StateLimits, Window
from chaincode.transactive.masked_records import JoinMasked, MaskedView, SubmitMasked
from chaincode.transactive.messages import PageOfRecords, SessionId
from chaincode.transactive.records import Phase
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
        if away:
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
def test_noise_takes_only_its_circle_out_and_nobody_is_named_for_it(noise):
    village = Village().open().start()
    village.answer(but={"town.h005": noise})
    assert (village.view().progress.phase, village.view().progress.participants) == (Phase.SETTLED, 12)
    assert village.having(Fate.IMPOSSIBLE_SUM) == village.circle_of("town.h005")
    assert (len(village.having(Fate.COUNTED)), village.kept_out()) == (12, [])


def test_an_agent_that_stays_away_costs_nobody_its_place():
    village = Village().open().start().answer()
    village.open().start(away=["town.h005"]).answer()
    assert (village.having(Fate.ABSENT), len(village.having(Fate.COUNTED))) == (["town.h005"], 15)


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


def test_the_third_silence_keeps_an_agent_out_for_a_week_and_nobody_of_its_circle():
    village, silent = Village(), "town.h005"
    for day in range(3):
        village.open().start().answer(silent=[silent])
        assert village.kept_out() == [silent] * (day == 2)
    village.open()
    with pytest.raises(KeptOut):
        village.join(silent)
    assert len(village.start().answer().having(Fate.COUNTED)) == 15  # and nobody has waited for it
    village.open(after_days=KEPT_OUT_S // DAY_S).start().answer(silent=[silent])
    assert village.kept_out() == [silent]
    village.open(after_days=REMEMBERED_S // DAY_S + 1).start().answer(silent=[silent])
    assert (village.having(Fate.SILENT), village.kept_out()) == ([silent], [])


def test_an_outage_is_waited_for_three_times_and_counts_against_nobody():
    village = Village(8, hosted=3)
    for _ in range(3):
        began_s = village.open().start().time_s
        village.answer(silent=village.at_home[1:])
        assert (village.time_s - began_s, village.view().progress.participants) == (4 * 61, 3)
        assert village.kept_out() == []
    village.open().start().pass_deadline()
    assert len(village.answer().having(Fate.COUNTED)) == 9
    assert village.open().start().answer(silent=[HOST.party_id]).view().progress.phase is Phase.VOID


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
    assert b'"silent_s":[1' not in b"".join(village.state().values())


def test_three_days_of_noise_keep_its_sender_out_and_no_sums_give_a_homes_plan():
    village, noisy, seen = Village(40), "town.h005", []
    for day in range(5):
        village.open().start().answer(but={noisy: NOISE} if day else {})
        seen += village.circles()
        assert village.kept_out() == [noisy] * (day >= 3)
    assert len(village.having(Fate.COUNTED)) == 39
    # Even if each home had the same plan every day, no combination of all sums would be an honest home's.
    sums = np.array([[each in circle for each in village.at_home] for circle in seen], dtype=float)
    known = np.diag(np.linalg.pinv(sums) @ sums) > 1 - 1e-6
    assert {each for each, is_known in zip(village.at_home, known, strict=True) if is_known} <= {noisy}


@pytest.mark.parametrize("agents", [8, 13])
def test_two_offenders_never_get_an_honest_agent_kept_out(agents):
    village, chance, marked = Village(agents), random.Random(agents), set()
    offenders = village.at_home[:2]
    for _ in range(12):
        village.open().start().answer(but={each: NOISE for each in offenders if chance.random() < 0.9})
        marked |= set(village.having(Fate.IMPOSSIBLE_SUM))
        assert set(village.kept_out()) <= set(offenders)
    assert len(marked) > 6


def test_circles_stay_the_same_from_day_to_day():
    village = Village().open().start().answer()
    first = village.circles()
    village.open().start(away=["town.h005"]).answer(silent=["town.h009"])
    assert village.open().start().circles() == first
    assert list(map(len, first)) == [4] * 4


@settings(max_examples=50)
@given(st.lists(st.tuples(st.sampled_from(["", *"abcdefgh"]), st.sampled_from([0, 0, 0, 0, 1])), min_size=3))
def test_whatever_went_before_each_agent_gets_one_circle_of_three_to_seven(before):
    agents = {f"h{at}": Conduct(circle=name, is_spoiled=bool(bad)) for at, (name, bad) in enumerate(before)}
    kept, drawn = draw(agents)
    assert sorted(each for circle in kept + drawn for each in circle) == sorted(agents)
    assert all(3 <= len(circle) <= 7 for circle in kept + drawn)


def test_no_sum_holds_fewer_than_three_homes_be_they_hosted_or_on_one_feeder():
    village = Village(9, hosted=2)
    for group, homes in (("east", village.at_home[:2]), ("west", village.at_home[2:5])):
        village.submit(GRID, "transactive:set_group", SetGroup(organisation="town", group=group, homes=homes))
        limit = [Window(start_s=NOON_S, end_s=NOON_S + 9 * DAY_S, import_w=9_000)]
        village.submit(
            GRID, "transactive:state_limits", StateLimits(organisation="town", group=group, windows=limit)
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


def test_the_functions_of_earlier_releases_show_an_agent_that_it_is_not_invited():
    village = Village(4, hosted=3).open()
    assert (village.view().masking.agents, village.view().masking.public_keys) == ([], {})
    with pytest.raises(NotAParticipant):
        village.join("town.h000", function="join_masked")
    with pytest.raises(InvalidArgument, match="call join_circle"):
        village.join(HOST.party_id, function="join_masked")


def test_old_sessions_and_agents_that_have_left_leave_the_state():
    village = Village(8).open(keeps_peak=True).start().answer([0] * 6)
    first, gone = village.id, village.at_home[0]
    village.open(after_days=KEPT_SETTLED_S // DAY_S + 2).start(away=[gone])
    assert [key for key in village.state() if first in key] == [f"dropped/{first}"]
    assert sum(key.startswith("conduct/") for key in village.state()) == 7
