"""The proof of an event: what each home has delivered, from its baseline and its measured reading."""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import tzinfo

from chaincode.api.records import split_party
from chaincode.api.versions import NEWEST_RULES, SERVICES_COUNT_ALL_HOMES
from chaincode.services import delivery
from chaincode.services.messages import Delivery, Prove
from chaincode.services.records import GridEvent, Netting, Promise
from market.grid.baselines import Baseline
from market.grid.weather_effect import lasting_of, lasting_wh, rise_of, weather_wh


def make_proof(
    event: GridEvent,
    promises: Sequence[Promise],
    baselines: Mapping[str, Baseline],
    metered_wh: Mapping[str, Sequence[int]],
    zone: tzinfo,
    *,
    rules_version: int = NEWEST_RULES,
) -> Prove:
    """Compute each home's delivered energy in an event, and the total relief, for `services:prove`.

    Homes are paid only for the relief that their meters show together, so load that moves from one to
    another earns nothing, unless it is within what the others ordinarily draw in such weather.

    Parameters
    ----------
    baselines : by home's name, those that the event names
    metered_wh : by home's name, the measured readings of the event's day
    rules_version : that under which the programme was opened; rules 2 know no weather
    """
    promised = {split_party(each.party_id)[1]: each for each in promises}
    deliveries = []
    for home, promise in promised.items():
        if not promise.power_w:
            continue
        if home not in baselines:
            deliveries.append(Delivery(party_id=promise.party_id, delivered_wh=[]))
        elif (reading := metered_wh.get(home)) is not None:
            baseline_wh = baselines[home].baseline_wh(event, zone, len(reading))
            delivered_wh = delivery.delivered_wh(event, promise.power_w, baseline_wh, reading)
            deliveries.append(Delivery(party_id=promise.party_id, delivered_wh=delivered_wh))
    gave_wh = {split_party(each.party_id)[1]: each.delivered_wh for each in deliveries}
    measured = {home: (baselines[home], metered_wh[home]) for home in baselines.keys() & metered_wh.keys()}
    allows_weather = rules_version >= SERVICES_COUNT_ALL_HOMES
    below_wh = _below_wh(event, measured, gave_wh, zone, allows_weather=allows_weather)
    # Homes of the programme are also netted by themselves, or a town's calm evening would hide any of them.
    own_wh = {home: below_wh.get(home, 0) for home in promised}
    # Cap each home's extra load at the largest delivery of one home, and in `own_wh` at its own promise.
    if rules_version >= SERVICES_COUNT_ALL_HOMES:
        given_wh = max([0, *(below_wh[home] for home, wh in gave_wh.items() if any(wh))])
        below_wh = Counter({home: max(wh, -given_wh) for home, wh in below_wh.items()})
        own_wh = {
            home: max(below_wh[home], -sum(delivery.asked_wh(event, promise.power_w)))
            for home, promise in promised.items()
        }
    bounds_wh = [sum(map(sum, gave_wh.values())), sum(own_wh.values())]
    if event.terms.netting is Netting.COMMUNITY:
        bounds_wh.append(sum(below_wh.values()))
    return Prove(event=event.ref, deliveries=deliveries, relief_wh=max(min(bounds_wh), 0))


def _below_wh(
    event: GridEvent,
    measured: Mapping[str, tuple[Baseline, Sequence[int]]],
    gave_wh: Mapping[str, Sequence[int]],
    zone: tzinfo,
    *,
    allows_weather: bool,
) -> Counter[str]:
    """Return how far each home's draw has stayed below its reference level during the calls, Wh.

    The level is the baseline in calls in which the home delivered, and its high draw in the other calls. The
    usual draw would be too strict: half of all evenings lie above it, and by more than the rest lie below it.
    Treating that as load taken over from a neighbour would reduce honest homes' pay.
    """
    below_wh = Counter[str]()
    calls = delivery.slots_of(event)
    usual = {
        home: baseline.usual_wh(event, zone, len(metered_wh))
        for home, (baseline, metered_wh) in measured.items()
        if allows_weather
    }
    lasting = {home: lasting_of(usual_wh, measured[home][1], calls) for home, usual_wh in usual.items()}
    for number, slots in enumerate(calls):
        rises = {}
        for home, (baseline, metered_wh) in measured.items():
            has_given = any(gave_wh.get(home, ())[number : number + 1])
            level_wh = (baseline.baseline_wh if has_given else baseline.high_wh)(event, zone, len(metered_wh))
            below_wh[home] += sum(level_wh[slots]) - sum(metered_wh[slots])
            if allows_weather and not has_given:
                rises[home] = rise_of(usual[home], level_wh, metered_wh, slots, event.slot_s)
        below_wh.update(raised_wh := weather_wh(rises))
        below_wh.update(lasting_wh(rises, raised_wh, lasting, slots.stop - slots.start))
    return below_wh
