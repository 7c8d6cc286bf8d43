# ruff: noqa: F811 - fixtures of other files
import json
from datetime import date

import msgspec
import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Amount, Party
from chaincode.services.messages import Announce, FixBaselines, OpenProgramme, SetPromise
from chaincode.services.records import Service, Terms
from market.agents import pairing
from market.agents.grid.promises import AgentPromise, PromiseVerdict
from market.agents.store import Plan
from market.grid.baselines import Baseline, DayProfile, digest_of
from market.portal.today.pledges import pledge_because
from market.storage.folder import GRID_OPERATOR
from market.users.user_accounts import Role
from network.client import Client
from tests.market.agents.grid_promises import grid_of
from tests.market.portal.key_forms import confirm, take_over, town  # noqa: F401 - a fixture
from tests.market.portal.order_forms import portal  # noqa: F401 - a fixture
from tests.market.portal.paired_computer import Computer
from tests.market.portal.support import exported

HOME, PAGE, HOUR_S = "home0001", "/home/services", 3_600
JOIN = {"programme": "evening", "choice": "join", "power_kw": "1,5"}
TERMS = Terms(service=Service.DEMAND_RESPONSE, price_nano_per_wh=500_000, penalty_nano_per_wh=500_000)


def baseline(usual_wh):
    profile = DayProfile(usual_wh=[usual_wh] * 24, import_wh=24 * usual_wh)
    return Baseline(salt="00" * 16, workday=profile, weekend=profile)


BASELINES = {HOME: baseline(300), "home0002": baseline(700)}


@pytest.fixture
def announce(portal):
    """Open a programme, and return a function that announces an event for this evening."""
    town, endpoint = portal.town, portal.ledger()

    def submit(signer, function, argument):
        with Client(
            endpoint.addresses, ca_certificate=endpoint.ca_certificate, identity=signer, clock=endpoint.clock
        ) as client:
            client.submit(function, argument)

    grid, party_id = town.grid_operator(), town.party(GRID_OPERATOR)
    submit(grid, "accounts:open", Party(party_id=party_id))
    submit(town.member("bank"), "accounts:mint", Amount(party_id=party_id, amount_nano=10**11, reference="a"))
    submit(grid, "services:open_programme", OpenProgramme(programme_id="evening", terms=TERMS))
    portal.records.put_baselines(digest_of(BASELINES), BASELINES, made_s=0)
    submit(town.member("utility"), "services:fix_baselines", FixBaselines(digest=digest_of(BASELINES)))
    start_s = town.settings.calendar.place(int(portal.now_s()))[0] + 18 * HOUR_S

    def announce():
        submit(
            grid,
            "services:announce",
            Announce(programme_id="evening", start_s=start_s, duration_s=2 * HOUR_S),
        )

    announce.submit = submit
    return announce


def test_a_family_opts_in_sees_why_skips_an_event_and_leaves(portal, sign_in, announce):
    family = sign_in(HOME)
    for wrong in ({"power_kw": "0.1"}, {"power_kw": "99"}, {"power_kw": "x"}, {"programme": "<b>"}):
        assert family.post(PAGE, data=JOIN | wrong).status_code == 422
    assert sign_in("", Role.STAFF).post(PAGE, data=JOIN).status_code == 403
    assert "You take part with up to 1.5" in family.post(PAGE, data=JOIN, follow_redirects=True).text
    announce()
    assert "promises nothing. Your agent has not weighed it" in family.get(PAGE).text
    [told] = family.get(f"{PAGE}.json").json["pledges"]
    weighed = {
        "power_w": 1_500,
        "verdict": PromiseVerdict.ALL,
        "weighed_w": 1_500,
        "earns_nano": 15 * 10**8,
        "hold_wh": 3_200,
    }
    pledge = msgspec.convert(told | weighed, AgentPromise)
    announce.submit(
        portal.town.agent(HOME), "services:promise", SetPromise(event=pledge.event.ref, power_w=1_500)
    )
    portal.records.put_plans(
        {HOME: Plan(from_s=int(portal.now_s()), net_wh=[], stored_wh=[], pledges=[pledge])}
    )
    for page in ("/today", PAGE):
        text = family.get(page).text
        assert "Your home promises 1.5" in text
        assert "Your battery holds back 3.2" in text
    named = {"event": f"evening/{pledge.event.start_s}"}
    assert sign_in("home0002").post("/home/skip-event", data=named).status_code == 404
    assert "You skip this event" in family.post("/home/skip-event", data=named, follow_redirects=True).text
    assert "You skip this event" in family.get("/today").text
    family.post(PAGE, data=JOIN | {"choice": "leave"})
    found = family.get(f"{PAGE}.json").json
    assert (found["offers"][0]["power_w"], found["pledges"][0]["power_w"]) == (0, 0)


def test_a_key_in_the_browser_signs_the_opt_in(sign_in, announce):
    family = sign_in(HOME)
    key = take_over(family)
    family.post(PAGE, data=JOIN)
    assert family.get(f"{PAGE}.json").json["offers"][0]["power_w"] == 0
    confirm(family, PAGE, JOIN, key=key)
    assert family.get(f"{PAGE}.json").json["offers"][0]["power_w"] == 1_500


def test_an_agent_at_home_gets_its_own_baseline_alone(app, sign_in, announce):
    computer, asked = Computer(app), pairing.AskBaseline(digest=digest_of(BASELINES))
    assert computer.call(pairing.BASELINE, asked).status_code == 403
    computer.join(sign_in(HOME))
    assert computer.call(pairing.BASELINE, asked).json == {"baseline": msgspec.to_builtins(BASELINES[HOME])}
    assert computer.call(pairing.BASELINE, pairing.AskBaseline(digest="1" * 64)).json == {"baseline": None}


@pytest.mark.parametrize("first_day", [1, 2])
def test_no_baseline_of_another_tenants_days_reaches_agent_or_export(app, portal, sign_in, first_day):
    made = {HOME: replace(BASELINES[HOME], days=(date(2024, 5, 1), date(2024, 5, 9)))}
    portal.records.put_baselines(digest := digest_of(made), made, made_s=0)
    portal.records.change_household(HOME, since=date(2024, 5, first_day))
    computer, family = Computer(app), sign_in(HOME)
    computer.join(family)
    own = json.loads(msgspec.json.encode(made[HOME])) if first_day == 1 else None
    assert computer.call(pairing.BASELINE, pairing.AskBaseline(digest=digest)).json == {"baseline": own}
    assert json.loads(exported(family)["baselines.json"]).get(digest) == own


def test_a_reserve_earns_up_to_what_a_call_would_pay(app):
    terms = replace(TERMS, service=Service.RESERVE, price_nano_per_wh=300_000, ready_nano_per_wh=20_000)
    event = grid_of(terms, range(17, 21)).event
    pledge = AgentPromise(event=event, power_w=1_000, most_w=1_000, earns_nano=380_000_000)
    with app.test_request_context():
        said = pledge_because(pledge, event.start_s - HOUR_S)
    # 1 kW is ready for four hours at 2 ct, and delivers at 30 ct in an hour's test and an hour's call.
    assert "That earns up to €0.68" in said
    assert "If no call comes, it earns €0.38." in said
