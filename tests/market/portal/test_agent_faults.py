"""The faults of an agent that the utility hosts, as its family reads them in the portal."""

import msgspec

from market.agents.missing_readings import missing_readings
from market.agents.plan.plan_task import no_plan
from market.agents.ports import Telemetry
from market.agents.store import AgentFault, Plan
from market.households.household import HomeBattery, Household
from tests.market.portal.support import own_portal  # noqa: F401 - a fixture

GERMAN = {"Accept-Language": "de"}


def test_a_fault_is_german_unless_an_earlier_release_has_stored_it(sign_in, own_portal):  # noqa: F811
    home = Household(home="home0001", meter="AT1", battery=HomeBattery(capacity_kwh=8, power_kw=3))
    missing = missing_readings(home, Telemetry(at_s=0, grid_w=0), has_weather=True)["battery"]
    earlier = msgspec.json.decode(b'{"kind": "devices", "sentence": "as it was stored"}', type=AgentFault)
    faults = [AgentFault.of("devices", missing), earlier, no_plan("LinAlgError: singular matrix")]
    plan = Plan(from_s=int(own_portal.now_s()), net_wh=[], stored_wh=[], faults=faults)
    own_portal.records.put_plans({home.home: plan})
    browser = sign_in(home.home)
    page = browser.get("/today", headers=GERMAN).text
    figures = browser.get("/today.json").json
    assert "Die Batterie wird nicht gesteuert, weil nichts den Ladestand und die Leistung meldet" in page
    assert "As it was stored." in page
    assert "Es wurde kein Plan gefunden, deshalb bleiben die Geräte im Normalbetrieb." in page
    assert "LinAlgError" not in page
    assert figures["why"]["faults"] == [each.sentence for each in faults]
