import time
from dataclasses import replace

import pytest

from chaincode.escrow.offers import Offer, Offered, PlaceOffer
from chaincode.escrow.statements import offer_statement, purpose_of
from market.endpoint import Endpoint
from market.portal.trading.listed_offers import fair_choice
from tests.market.holds.town import CHAIN, fill, member, running_nodes, running_town
from tests.market.portal.conftest import patient_portal


def test_one_purse_cannot_push_the_others_offers_off_the_page():
    def offered(purse, from_s):
        times = {"starts_at_s": from_s, "ends_at_s": from_s + 1}
        offer = Offer(purse=purse * 64, term=1, energy_wh=1, price_nano_per_wh=1, **times)
        return Offered(offer_id=purpose_of(offer), offer=offer, unsold_wh=1)

    own, others = [offered("a", n) for n in range(100)], [offered("b", 200), offered("c", 300)]
    assert fair_choice([*own, *others]) == [*own[:48], *others]
    assert fair_choice([*own[:3], *others]) == [*own[:3], *others]


@pytest.mark.long
async def test_an_offer_of_a_purse_is_shown(sign_in, portal, app, tmp_path, monkeypatch):
    with running_town(tmp_path) as valley, running_nodes(valley):
        async with valley.home("ann") as ann:
            await fill(ann)
            [purse] = ann.wallet.purses()
            key, from_s = ann.wallet.signer(purse), int(time.time()) + 7_200
        offer = Offer(
            purse=purse.name,
            term=1,
            energy_wh=1_500,
            price_nano_per_wh=180_000,
            negotiable=True,
            starts_at_s=from_s,
            ends_at_s=from_s + 3_600,
        )
        signature = key.sign(offer_statement(CHAIN, offer_id=purpose_of(offer), unsold_wh=1_500))
        with valley.client("west.relay", "relayer") as relay:
            relay.submit(
                "escrow:place_offer",
                PlaceOffer(offer=offer, public_key=key.spki, signature=signature, opening=purse.opening),
            )
        # The portal has no key there but the utility's.
        monkeypatch.setattr(portal.town, "member", {"utility": member("north.utility", "utility")}.get)
        replace(portal, now_s=time.time, ledger=lambda: Endpoint([valley.address], valley.ca_pem)).attach(app)
        with patient_portal():
            page = sign_in("home0002").get("/market/private").text
    assert "1.50 kWh of 1.50 kWh left · negotiable" in page
    assert "18 ct/kWh" in page
