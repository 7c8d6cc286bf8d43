"""The proof of an event: what each home has delivered, from its baseline and its measured reading."""

from collections.abc import Mapping, Sequence
from datetime import tzinfo
from itertools import zip_longest

from chaincode.api.records import split_party
from chaincode.services import delivery
from chaincode.services.messages import Delivery, Prove
from chaincode.services.records import GridEvent, Netting, Promise
from market.grid.baselines import Baseline


def make_proof(
    event: GridEvent,
    promises: Sequence[Promise],
    baselines: Mapping[str, Baseline],
    metered_wh: Mapping[str, Sequence[int]],
    zone: tzinfo,
) -> Prove:
    """Compute each home's delivered energy in an event, and the total relief, for `services:prove`.

    Homes are paid only for the relief that their meters show together, so load that moves from one to
    another earns nothing, unless it is within what the others ordinarily draw. Homes that skip count too.

    Parameters
    ----------
    baselines : by home's name, those that the event names
    metered_wh : by home's name, the measured readings of the event's day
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
    below_wh = {
        home: _below_wh(event, baselines[home], metered_wh[home], gave_wh.get(home, []), zone)
        for home in baselines.keys() & metered_wh.keys()
    }
    # Homes of the programme are also netted by themselves, or a town's calm evening would hide any of them.
    bounds_wh = [sum(map(sum, gave_wh.values())), sum(below_wh.get(home, 0) for home in promised)]
    if event.terms.netting is Netting.COMMUNITY:
        bounds_wh.append(sum(below_wh.values()))
    return Prove(event=event.ref, deliveries=deliveries, relief_wh=max(min(bounds_wh), 0))


def _below_wh(
    event: GridEvent, baseline: Baseline, metered_wh: Sequence[int], gave_wh: Sequence[int], zone: tzinfo
) -> int:
    """Return how far a home has stayed below its baseline where it delivered, and its high draw elsewhere.

    Half of all evenings lie above the usual one, by more than the others lie below it. To count that as
    taking a neighbour's load would cut honest pay.
    """
    baseline_wh = baseline.baseline_wh(event, zone, len(metered_wh))
    high_wh = baseline.high_wh(event, zone, len(metered_wh))
    return sum(
        sum((baseline_wh if given_wh else high_wh)[slots]) - sum(metered_wh[slots])
        for slots, given_wh in zip_longest(delivery.slots_of(event), gave_wh)
    )
