"""The upload of a grid operator's file that is larger than any other."""

import io
import zipfile
from contextlib import closing
from datetime import date

import pytest
import requests

from benchmarks.official_split import quarter
from market.portal.context import Portal
from market.portal.office import split_upload
from market.portal.office.uploads import LONGEST_UPLOAD
from market.portal.server import PortalServer
from market.read_model.views import Views
from market.readings import inbox, split_import
from market.readings.inbox import _sorting, import_inbox
from market.service.views import open_views
from market.users.user_accounts import Accounts, Role
from tests.deploy.nginx import running_nginx
from tests.market.devices.rig import eventually
from tests.market.meter_files.splits.samples import community, report_csv
from tests.market.office.official import INSTALLED_S, make_community
from tests.market.portal.browsers import running_portal
from tests.market.portal.support import upload
from wattloom.ports import LOOPBACK, free_ports

POINTS = community(date(2025, 3, 1))
MEGABYTE = 1 << 20


@pytest.fixture
def portal(tmp_path):
    town = make_community(tmp_path / "eeg")
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        yield Portal(town, records, Views(views), accounts, lambda: INSTALLED_S, None)


def stored_milli_wh(portal):
    months = map(portal.records.point_values, portal.records.value_months())
    return [values.shared_milli_wh.sum() for month in months for _, values in month]


def state(staff):
    return staff.get("/office/split.json").json["upload"]["state"]


def test_a_large_file_is_read_after_the_answer_and_one_at_a_time(portal, sign_in, monkeypatch):
    monkeypatch.setattr(split_upload, "LARGEST_MB", 0)
    staff, text = sign_in("", Role.STAFF), report_csv(POINTS)
    with _sorting(portal.town):  # as while the service imports another file
        assert upload(staff, "/office/readings", "../<b>march.csv", text).location == "/office/split"
        page = staff.get("/office/split")
        assert "_b_march.csv is being read" in page.text
        assert page.headers["Refresh"] == "3"
        assert upload(staff, "/office/readings", "again.csv", text).status_code == 409
        assert sign_in("", Role.AUDITOR).get("/office/split.json").json["upload"] is None
    eventually(lambda: state(staff) != "reading", "the import")
    page = staff.get("/office/split")
    assert "_b_march.csv is imported" in page.text
    assert "Refresh" not in page.headers
    assert stored_milli_wh(portal) == [sum(each.shared) for each in POINTS]
    assert "_b_march.csv" in staff.get("/office/changes.json").text

    split_upload._save(portal.town, split_upload.SplitUpload(name="cut.csv"))  # as a killed portal leaves it
    assert "The import of cut.csv was interrupted" in staff.get("/office/split").text
    monkeypatch.setattr(split_upload, "LARGEST_SPLIT_MB", 0)
    assert upload(staff, "/office/readings", "march.csv", text).status_code == 413
    assert staff.post("/office/readings").status_code == 400


def test_a_file_that_the_service_takes_after_a_stop_has_its_author_in_the_log(portal, sign_in, monkeypatch):
    def stop(*_, **__):
        raise SystemExit

    staff = sign_in("", Role.STAFF)
    with monkeypatch.context() as patched:
        patched.setattr(inbox, "take_file", stop)
        with pytest.raises(SystemExit):
            upload(staff, "/office/readings", "march.csv", report_csv(POINTS))
    assert state(staff) == "interrupted"
    assert stored_milli_wh(portal) == []
    import_inbox(portal.town, portal.records)
    assert stored_milli_wh(portal) == [sum(each.shared) for each in POINTS]
    [entry] = [it for it in staff.get("/office/changes.json").json["changes"] if it["subject"] == "readings"]
    [done] = (portal.town.inbox / "done").glob("*.csv")
    assert (entry["by"]["way"], bool(entry["by"]["name"])) == ("portal", True)
    assert [each["after"] for each in entry["fields"]] == ["march.csv", str(done.stat().st_size)]


async def test_only_staff_may_send_so_much_and_only_to_this_route(app, sign_in):
    server = PortalServer(app, lambda: 0)

    async def taken_bytes(path, browser):
        """Send 30 MB; return how many the portal takes before it answers."""
        sent = []

        async def receive():
            sent.append(MEGABYTE)
            return {"type": "http.request", "body": bytes(MEGABYTE), "more_body": len(sent) < 30}

        async def send(_):
            pass

        cookie = f"session={browser.get_cookie('session').value}" if browser else ""
        headers = [(b"host", b"localhost"), (b"cookie", cookie.encode())]
        scope = {"type": "http", "http_version": "1.1", "method": "POST", "path": path, "query_string": b""}
        await server(scope | {"headers": headers}, receive, send)
        return sum(sent)

    staff = sign_in("", Role.STAFF)
    assert await taken_bytes("/office/readings", staff) == 30 * MEGABYTE
    assert await taken_bytes("/office/import", staff) == LONGEST_UPLOAD + MEGABYTE
    assert await taken_bytes("/office/tariff", staff) == 3 * MEGABYTE
    for browser in (None, sign_in("", Role.AUDITOR)):
        assert await taken_bytes("/office/readings", browser) == MEGABYTE


@pytest.mark.long
def test_it_passes_nginx_and_no_other_upload_of_its_size_does(portal, sign_in, tmp_path):
    staff, (http_port, https_port) = sign_in("", Role.STAFF), free_ports(2)
    with zipfile.ZipFile(content := io.BytesIO(), "w") as archive:
        archive.writestr("report.csv", report_csv(POINTS))
        archive.writestr(".padding", bytes(LONGEST_UPLOAD))
    ports = {"http_port": http_port, "https_port": https_port}
    with (
        running_portal(portal, lambda: 0) as address,
        running_nginx(tmp_path / "nginx", **ports, portal_port=int(address.rpartition(":")[2])) as root,
        requests.Session() as browser,
    ):
        browser.trust_env, browser.verify = False, str(root)
        browser.headers["Cookie"] = f"session={staff.get_cookie('session').value}"
        answers = [
            browser.post(
                f"https://{LOOPBACK}:{https_port}/office/{page}",
                files={"file": ("march.zip", content.getvalue())},
                allow_redirects=False,
            )
            for page in ("readings", "import")
        ]
        eventually(lambda: state(staff) != "reading", "the import")
    assert [each.status_code for each in answers] == [303, 413]
    assert stored_milli_wh(portal) == [sum(each.shared) for each in POINTS]


@pytest.mark.long
def test_the_benchmark_bills_a_quarter_from_its_upload(tmp_path):
    figures = quarter(5, tmp_path, tmp_path / "files")
    assert figures["billed_is_official"]
    assert figures["invoices"]["peak_mb"] > 0


def test_a_file_with_too_many_metering_points_is_refused(portal, sign_in, monkeypatch):
    monkeypatch.setattr(split_import, "MAX_POINTS", len(POINTS) - 1)
    answer = upload(sign_in("", Role.STAFF), "/office/readings", "wide.csv", report_csv(POINTS))
    assert answer.status_code == 422
    assert portal.records.value_months() == []
    assert f"has more than {len(POINTS) - 1} metering points" in answer.text
