import io
import time
from contextlib import closing
from dataclasses import replace

import pytest

from identity.credentials import to_pem
from market.readings.meter_enrolment import trust_manufacturer
from market.simulation.replay.simulated_meters import example_manufacturer
from market.users.user_accounts import Role
from tests.market.portal.conftest import copy_of

PAGE, MADE_S = "/office/meters", 1_700_000_000


@pytest.fixture
def portal(portal, tmp_path):
    town = copy_of(portal.town, tmp_path)
    with closing(town.records()) as records:
        yield replace(portal, town=town, records=records)


def test_staff_enrol_a_genuine_meter_for_one_home_and_revoke_it_for_good(portal, sign_in):
    staff, maker = sign_in("", Role.STAFF), example_manufacturer(now_s=MADE_S, name="acme")
    first, second, forged = (
        to_pem(each.issue_meter("m-1", manufactured_at_s=MADE_S).chain)
        for each in (maker, maker, example_manufacturer(now_s=MADE_S, name="acme"))
    )

    def enrol(home, pem, **options):
        return staff.post(PAGE, data={"home": home, "file": (io.BytesIO(pem), "meter.pem")}, **options)

    assert "trusts no manufacturer yet" in staff.get(PAGE).text
    assert (
        "vertraut dem Hersteller acme nicht"
        in enrol("home0001", first, headers={"Accept-Language": "de"}).text
    )
    trust_manufacturer(portal.town, maker.chain[-1])
    assert "The meter is enrolled" in enrol("home0001", first, follow_redirects=True).text
    for home, pem, reason in (
        ("home0002", forged, "no genuine meter"),
        ("home0002", b"\xff no certificate", "no genuine meter"),
        ("<b>", second, "no home named &lt;b&gt;"),
        ("home0002", first, "is that of home0001"),
        ("home0001", second, "has the certified meter m-1"),
    ):
        refused = enrol(home, pem)
        assert refused.status_code == 422, reason
        assert reason in refused.text, reason
    [row] = staff.get(f"{PAGE}.json").json["meters"]
    assert (row["home"], row["state"]) == ("home0001", "waiting")

    assert "Confirm that" in staff.post(f"{PAGE}/revoke", data={"meter": row["meter"]}).text
    assert staff.post(f"{PAGE}/revoke", data={"meter": row["meter"], "sure": 1}).status_code == 303
    assert "revoked for good" in enrol("home0001", first).text
    assert enrol("home0001", second).status_code == 303
    assert [each["state"] for each in staff.get(f"{PAGE}.json").json["meters"]] == ["waiting", "revoked"]


def test_a_certificate_that_is_not_valid_yet_is_refused(portal, sign_in):
    staff, maker = sign_in("", Role.STAFF), example_manufacturer(now_s=int(time.time()), name="early")
    trust_manufacturer(portal.town, maker.chain[-1])
    early = to_pem(maker.issue_meter("m-2", manufactured_at_s=int(time.time()) + 30 * 86_400).chain)
    refused = staff.post(PAGE, data={"home": "home0001", "file": (io.BytesIO(early), "meter.pem")})
    assert refused.status_code == 422
    assert "certificate is not valid before" in refused.text
    assert portal.records.certified_meters() == []


def test_an_expired_certificate_is_refused_although_the_ledgers_rules_would_take_it(portal, sign_in):
    staff, maker = sign_in("", Role.STAFF), example_manufacturer(now_s=MADE_S, name="acme")
    trust_manufacturer(portal.town, maker.chain[-1])
    expired = to_pem(maker.issue_meter("m-1", manufactured_at_s=MADE_S, days=1).chain)
    refused = staff.post(PAGE, data={"home": "home0001", "file": (io.BytesIO(expired), "meter.pem")})
    assert refused.status_code == 422
    assert "certificate has expired" in refused.text
    assert portal.records.certified_meters() == []


def test_a_page_of_meters_has_only_its_own_rows_and_the_json_has_all(portal, sign_in, monkeypatch):
    monkeypatch.setattr("market.portal.paging.ROWS", 1)
    staff, maker = sign_in("", Role.STAFF), example_manufacturer(now_s=MADE_S, name="acme")
    trust_manufacturer(portal.town, maker.chain[-1])
    for home, serial in (("home0001", "first-serial"), ("home0002", "other-serial")):
        pem = to_pem(maker.issue_meter(serial, manufactured_at_s=MADE_S).chain)
        staff.post(PAGE, data={"home": home, "file": (io.BytesIO(pem), "meter.pem")})
    pages = [staff.get(f"{PAGE}?page={number}").text for number in (1, 2)]
    assert [("first-serial" in each, "other-serial" in each) for each in pages] == [
        (False, True),
        (True, False),
    ]
    assert len(staff.get(f"{PAGE}.json").json["meters"]) == 2
    assert [each["serial"] for each in staff.get(f"{PAGE}.json?home=home0001").json["meters"]] == [
        "first-serial"
    ]
