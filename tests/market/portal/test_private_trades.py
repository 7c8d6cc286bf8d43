import time
from dataclasses import replace

import pytest

from chaincode.escrow.offers import Offer, PlaceOffer
from chaincode.escrow.statements import offer_statement, purpose_of
from market.endpoint import Endpoint
from tests.market.holds.town import CHAIN, fill, member, running_nodes, running_town
from tests.market.portal.conftest import patient_portal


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
    assert "€0.18" in page
