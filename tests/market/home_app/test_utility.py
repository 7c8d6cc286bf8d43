"""An agent and a portal of a later release."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import msgspec
import pytest
from structlog.testing import capture_logs

from identity.credentials import SigningKey
from market.agents import pairing
from market.agents.portal_refusals import REFUSALS
from market.home_app.utility import NotAdmitted, PortalAway, PortalClient
from market.households.household import HomeBattery

MODEL = pairing.HomeEquipment(battery=HomeBattery(capacity_kwh=8, power_kw=3))


def answered(tree, status=200):
    class Portal(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(msgspec.json.encode(tree))

    with HTTPServer(("127.0.0.1", 0), Portal) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        utility = PortalClient(f"http://127.0.0.1:{server.server_port}", SigningKey.generate())
        return utility.call(pairing.PAIR, pairing.Nothing(), pairing.HomeEquipment)


def test_unknown_fields_are_passed_over_also_in_records_that_a_file_must_spell_right():
    tree = msgspec.to_builtins(MODEL)
    assert answered(tree | {"boiler": {}, "battery": tree["battery"] | {"age_years": 2}}) == MODEL


def test_an_answer_that_cannot_be_read_names_the_remedy_and_logs_its_field():
    with capture_logs() as logs, pytest.raises(PortalAway, match="install the newest release"):
        answered({"boldness": "reckless"})
    assert "boldness" in logs[0]["reason"]


@pytest.mark.parametrize(
    ("code", "shown"),
    [({"code": "WRONG_CODE"}, REFUSALS["WRONG_CODE"]), ({}, "as sent"), ({"code": "OF_TOMORROW"}, "as sent")],
)
def test_a_refusal_is_translated_by_its_code_and_shown_as_sent_without_a_known_one(code, shown):
    with pytest.raises(NotAdmitted) as refusal:
        answered({"error": "as sent", "is_final": True} | code, 403)
    assert refusal.value.args == (shown,)
