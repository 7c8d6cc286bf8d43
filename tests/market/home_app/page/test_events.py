from dataclasses import replace
from functools import partial

from msgspec import structs

from market.agents.grid.promises import AgentPromise, PromiseVerdict
from market.agents.grid.services import note_skipped
from market.agents.store import Plan
from network.client import Refused
from tests.market.agents.grid_promises import RESERVE, grid_of
from tests.market.home_app.page.family import Family, at, signed_in


def test_the_page_at_home_says_why_and_skips_an_event():
    family, event = Family(), grid_of(RESERVE, range(18, 20)).event
    event = structs.replace(event, start_s=at(18), end_s=at(20))
    pledge = AgentPromise(
        event=event, power_w=900, weighed_w=900, most_w=2_000, verdict=PromiseVerdict.COST_LIMIT
    )
    family.store.put_plans({"ours": Plan(from_s=at(12), net_wh=[], stored_wh=[], pledges=[pledge])})
    named = {"event": f"evening/{at(18)}"}

    def browser(skip):
        return signed_in(replace(family.source, skip=skip))

    def refuse(_ref):
        raise Refused("EVENT_TOO_LATE", {}, "")

    refused = browser(refuse).post("/today/skip", data=named)
    assert refused.status_code == 422
    assert "It is too late to skip" in refused.text
    assert "More would cost more than it earns." in refused.text
    assert "https://portal.example.org/home/services" in refused.text
    skipping = browser(partial(note_skipped, family.store, "ours"))
    assert skipping.post("/today/skip", data={"event": "other/1"}).status_code == 404
    assert "You skip this event" in skipping.post("/today/skip", data=named, follow_redirects=True).text
