"""The form that sets up e-mail, with a mail server on loopback."""

# ruff: noqa: F811 - fixtures are imported

import asyncio
import time
from types import SimpleNamespace

import pytest

from market.office.mail import connected
from market.service.mailing import keep_mailing
from market.storage.folder import Town
from market.users.user_accounts import Role
from tests.market.portal.customer_forms import confirm
from tests.market.portal.mail_server import mail_server
from tests.market.portal.support import files_with
from tests.market.portal.treasurer import portal, staff  # noqa: F401 - fixtures
from wattloom.supervision import Supervisor, running

PAGE = "/office/mail/settings"
FORM = {
    "mail_host": "127.0.0.1",
    "mail_port": "587",
    "mail_security": "starttls",
    "mail_user": "energy",
    "mail_sender": "kassa@example.org",
    "mail_invoices_from": "",
}
PASSWORD = "only-for-this-server"


def save(staff, form, password=""):
    answer = confirm(staff, staff.post(PAGE, data=form), mail_password=password)
    assert answer.status_code == 303
    return staff.get(f"{PAGE}.json").json


def test_a_test_message_arrives_and_a_running_service_has_the_same_settings(portal, staff, tmp_path):
    service, file, owner = Town(portal.town.path), portal.town.path / "market.toml", Town(portal.town.path)
    assert service.mail is None
    with mail_server(owner, tmp_path) as inbox:
        # Only the operator can name the root certificate of a private server.
        own = f'[mail]\nhost = "127.0.0.1"\nsender = "a@example.org"\nca = "{tmp_path / "ca"}"\n'
        file.write_text(file.read_text() + own)
        form = FORM | {"mail_port": str(owner.settings.mail.port)}
        save(staff, form)
        assert "No password is stored" in staff.post("/office/mail/test", data={"to": "me@example.org"}).text
        save(staff, form, "secret")
        sent = staff.post("/office/mail/test", data={"to": "me@example.org"})
        assert sent.status_code == 200
        assert [(each["From"], each["To"]) for each in inbox] == [("kassa@example.org", "me@example.org")]
        with connected(service.mail, service.path) as server:
            assert server.noop()[0] == 250

        inbox.answer = "554 5.1.8 sender address rejected"
        refused = staff.post("/office/mail/test", data={"to": "me@example.org"})
        assert refused.status_code == 422
        assert "554" in refused.text
        assert "market.toml" not in refused.text
        german = staff.post(
            "/office/mail/test", data={"to": "me@example.org"}, headers={"Accept-Language": "de"}
        )
        assert (
            "der Mailserver antwortet mit 554: 5.1.8 sender address rejected; der Fehler liegt beim Absender"
            in german.text
        )
    file.write_text(file.read_text() + "[")
    assert service.mail.user == "energy"  # an edit with a mistake does not switch e-mail off


@pytest.mark.parametrize(
    "change", [{"mail_host": "localhost"}, {"mail_port": "588"}, {"mail_user": "other"}, {"mail_host": ""}]
)
def test_the_password_is_never_shown_and_is_deleted_with_its_server(portal, staff, change, capfd):
    town, before = portal.town, (portal.town.path / "market.toml").read_text()
    stale = staff.post(PAGE, data=FORM | {"digest": "0", "mail_password": PASSWORD})
    assert stale.status_code == 409
    assert town.mail is None
    save(staff, FORM, PASSWORD)
    assert save(staff, FORM | {"mail_invoices_from": "2026-06-01"})["has_password"]
    stored = town.path / town.mail.password_file
    assert files_with(town.path, PASSWORD) == [bytes(stored)]
    assert stored.stat().st_mode & 0o777 == 0o600
    pages = [staff.get(path + end).text for path in (PAGE, "/office/changes") for end in ("", ".json")]
    assert PASSWORD not in "".join([*pages, stale.text, *capfd.readouterr()])

    assert not save(staff, FORM | change)["has_password"]
    assert files_with(town.path, PASSWORD) == []
    assert (town.path / "market.toml").read_text().startswith(before)
    entry = staff.get("/office/changes.json").json["changes"][0]
    assert (entry["subject"], entry["fields"][-1]) == (
        "mail-settings",
        {"column": "mail_password", "before": "stored", "after": ""},
    )


def test_wrong_settings_are_refused_by_their_field(portal, staff):
    for name, wrong in (
        ("mail_host", {"mail_host": 'a"\n[ledger]'}),
        ("mail_port", {"mail_port": "65536"}),
        ("mail_sender", {"mail_sender": "a@example.org, b@example.org"}),
        ("mail_user", {"mail_user": "jörg"}),
        ("mail_invoices_from", {"mail_invoices_from": "soon"}),
        ("mail_security", {"mail_security": "none", "mail_host": "smtp.example.org"}),
    ):
        answer = staff.post(PAGE, data=FORM | wrong)
        assert answer.status_code == 422, name
        assert f'id="fault-{name}"' in answer.text, name
    answer = confirm(staff, staff.post(PAGE, data=FORM), mail_password="geheimnüss")
    assert answer.status_code == 422
    assert "geheimn" not in answer.text
    assert portal.town.mail is None
    assert save(staff, FORM | {"mail_user": 'a"b\\c'})["user"] == 'a"b\\c'


def test_the_form_closes_together_with_that_of_the_bank_account(portal, staff, monkeypatch):
    assert f'href="{PAGE}">Set up' in staff.post("/office/mail").text
    monkeypatch.setattr("market.office.administration.community.last_number", lambda _: 1)
    preview = staff.post(PAGE, data=FORM)
    portal.accounts.accept(
        portal.accounts.invite(Role.STAFF, "", now_s=0), "chair", "three plain words", now_s=0
    )
    assert [confirm(staff, preview).status_code, staff.post("/office/mail/test").status_code] == [409, 409]
    assert "mail_host" not in staff.get(PAGE).text
    assert portal.town.mail is None
    assert f'<a href="{PAGE}">Set up e-mail</a>' in staff.post("/office/mail").text
    assert "Only the operator can change the mail server" in staff.get(PAGE).text


async def test_a_service_that_began_without_mail_starts_to_send(portal, staff, monkeypatch):
    monkeypatch.setattr("market.service.mailing.SET_UP_LOOK_S", 0.01)
    reports = asyncio.Queue()

    class Watched(Supervisor):
        def report(self, check):
            reports.put_nowait(check.key)
            return super().report(check)

    clock = SimpleNamespace(seconds=time.time)
    market = SimpleNamespace(town=Town(portal.town.path), records=portal.records, clock=clock)
    async with running(keep_mailing(market, Watched())):
        await asyncio.sleep(0)
        assert reports.empty()
        save(staff, FORM | {"mail_invoices_from": "2026-06-01"})  # there is no invoice, so nothing connects
        assert await asyncio.wait_for(reports.get(), 120) in ("market.mailing", "market.unsent_mail")
