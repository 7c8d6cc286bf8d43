"""A masked session in circles: one that ends with a price, and one that nobody joins."""

from contextlib import contextmanager

from chaincode.accounts.records import Party
from chaincode.api import Int64Array, Page
from chaincode.metering.records import Period, PeriodRef
from chaincode.transactive.circle_records import CircleSeat, CircleView, Fate, OpenCircles
from chaincode.transactive.masked_records import JoinMasked, SubmitMasked
from chaincode.transactive.messages import PageOfRecords, Voided
from tests.conformance import metering
from tests.conformance.trading import TOMORROW_S, Trading


@contextmanager
def in_circles(town, *, days_ahead, **terms):
    """Yield the session of three agents, the height at which it opened, and its period."""
    desk, homes = town.member("utility", "utility", organisation="east"), town.homes(3, organisation="east")
    desk.submit("accounts:open", Party(party_id=desk.party_id))
    ref = PeriodRef(organisation="east", slot_start_s=TOMORROW_S + days_ahead * 86_400)
    period = metering.request(slot_start_s=ref.slot_start_s, slots=1, slot_s=3_600)
    desk.submit("metering:open_period", period)
    trading = Trading(town, homes, organisation="east", slot_start_s=ref.slot_start_s, metered=True, **terms)
    parties = trading.request().homes
    opening = OpenCircles(
        session_id=trading.session_id, homes=parties, agents=parties, terms=trading.terms, within_s=3_600
    )
    yield trading, trading.coordinator.submit("transactive:open_circles", opening).height, ref
    desk.submit("metering:cancel_period", ref)


def test_a_session_in_circles_hands_its_price_to_the_period(town):
    price = Int64Array([7 * 10**10])
    with in_circles(town, days_ahead=8, start_price_pico_per_kwh=price) as (trading, _, ref):
        session_id = trading.session_id
        for home in trading.homes:
            home.submit("transactive:join_circle", JoinMasked(session_id=session_id, public_key=b"k" * 32))
        for home in trading.homes:
            answer = SubmitMasked(session_id=session_id, round=1, numbers=Int64Array([0, 0, 300, 1]))
            home.submit("transactive:submit_circle", answer)
        assert home.query("transactive:read_circle", trading.meant, CircleView).view.bought_wh == 900
        asked = PageOfRecords(session_id=session_id)
        seats = trading.coordinator.query("transactive:list_circle_seats", asked, Page[CircleSeat]).items
        assert [(each.fate, each.circle) for each in seats] == [(Fate.COUNTED, 1)] * 3
        assert home.query("metering:read_period", ref, Period).plan_nano_per_wh.values == (70_000,)


def test_a_session_in_circles_that_nobody_joins_is_void_at_its_deadline(town):
    with in_circles(town, days_ahead=9, join_s=1) as (trading, height, _):
        events = town.events(height, contract="transactive", name="void")
        void = next(event for event in events if event.read(Voided).session_id == trading.session_id)
        assert (void.tx_id, void.read(Voided).reason) == ("", "too-few-homes")
        town.exercised.functions.add("transactive:end_circle_round")
