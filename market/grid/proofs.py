"""The proof of an event: what each home has delivered, from its baseline and its measured reading."""

from collections.abc import Mapping, Sequence
from datetime import tzinfo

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
    """Return an event's proof.

    Homes are paid only for the relief that their meters show together, so load that moves from one to
    another earns nothing. Homes that skip the event count in that sum too.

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
    netted = baselines.keys() & metered_wh.keys()
    if event.terms.netting is Netting.PROGRAMME:
        netted &= promised.keys()
    relief_wh = sum(_below_usual_wh(event, baselines[home], metered_wh[home], zone) for home in netted)
    all_wh = sum(sum(each.delivered_wh) for each in deliveries)
    return Prove(event=event.ref, deliveries=deliveries, relief_wh=min(max(relief_wh, 0), all_wh))


def _below_usual_wh(event: GridEvent, baseline: Baseline, metered_wh: Sequence[int], zone: tzinfo) -> int:
    usual_wh = baseline.usual_wh(event, zone, len(metered_wh))
    return sum(sum(usual_wh[slots]) - sum(metered_wh[slots]) for slots in delivery.slots_of(event))
