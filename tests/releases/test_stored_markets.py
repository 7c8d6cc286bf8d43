"""What releases from 0.2.0 on stored of a market's later life opens whole, and goes on."""

import json
from collections import Counter
from pathlib import Path

import pytest

from chaincode.api import Int64Array
from chaincode.installed import RULES
from market.home_app.store import HOME_STORE
from network.application.rules import RuleBook
from network.solo.folder import LedgerFolder
from network.solo.verify import verify_ledger
from tests.releases import looks
from tests.releases.installations import RULES_OF_RELEASE
from tests.releases.shell import RELEASES, run, unpack

WITHOUT_THESE_PARTS = {"861bf0a"}
WITHOUT_AN_AGENT_ALONE = WITHOUT_THESE_PARTS | {"4b3a78b", "66c7cf1"}
WITH_A_CONSORTIUM = sorted(set(RELEASES) - WITHOUT_AN_AGENT_ALONE - {"71083aa"})
FROM_RULES_6 = sorted(set(WITH_A_CONSORTIUM) - {"4bca5c6", "28ee4b6"})
FROM_RULES_7 = sorted(set(FROM_RULES_6) - {"8be2667"})
FROM_RULES_8 = sorted(set(FROM_RULES_7) - {"9667574"})
FROM_0_10 = sorted(set(FROM_RULES_8) - {"7e38522"})
FROM_RULES_9 = sorted(set(FROM_0_10) - {"83d02a5"})


@pytest.fixture(params=[each for each in RELEASES if each not in WITHOUT_THESE_PARTS])
def release(request):
    return request.param


@pytest.fixture
def opened(release, tmp_path, monkeypatch):
    """Unpack a part, go into its folder, and return what its release saw of it."""

    def open_part(name):
        monkeypatch.chdir(unpack(f"{release}/stored.tar.xz", tmp_path, name) / name)
        return json.loads(Path("seen.json").read_text())

    return open_part


@pytest.mark.long
def test_invoices_bank_journal_proof_and_backup_show_the_same(opened):
    seen = opened("office")
    assert list(looks.differences(seen, looks.office())) == []
    assert seen["restored"]["documents"].keys() >= {"bank/booked-1.json", "issued/11.json"}


def test_a_checkpoint_is_taken_up_and_a_proof_of_archived_days_checks(opened):
    seen = opened("dropped")
    assert list(looks.differences(seen, looks.dropped())) == []
    assert 0 < seen["verify"]["checked_before"] < seen["verify"]["height"]


def test_an_agent_at_home_finds_its_settings_key_readings_plan_and_bills(opened):
    seen = opened("home")
    assert list(looks.differences(seen, looks.home())) == []
    assert all(seen[each] for each in ("plans", "bills"))
    stored, new = (looks.columns(HOME_STORE.open(Path(file))) for file in ("home/home.db", "new.db"))
    assert stored == new != []


@pytest.mark.parametrize("release", FROM_0_10)
def test_an_agent_at_home_keeps_the_verdicts_on_its_bills(opened):
    seen = opened("home")["status"]["checks"]
    assert "checked" in seen["days"].values()
    assert looks.home()["status"]["checks"]["days"] == seen["days"]


@pytest.mark.long
@pytest.mark.parametrize("release", FROM_0_10)
def test_backups_with_monthly_parts_restore_every_invoice(opened):
    seen = opened("parts")
    found = looks.parts()
    assert list(looks.differences(seen, found)) == []
    written = json.loads(Path("documents.json").read_text())
    invoices = {name: digest for name, digest in written.items() if name.startswith(("2024-06", "issued"))}
    for name in ("plain", "encrypted"):
        assert list(Path(name).glob("*/invoices-2024-06-*"))
        assert found[name]["documents"].items() >= invoices.items()


@pytest.mark.long
@pytest.mark.parametrize("release", FROM_RULES_9)
def test_a_market_with_several_tariffs_and_a_hold_node_opens_and_is_restored_with_its_code(opened):
    seen = opened("tariffs")
    assert list(looks.differences(seen, looks.tariffs())) == []
    assert seen["restored"]["invoices"] == seen["market"]["invoices"]
    assert len(set(seen["market"]["invoices"].values())) == 4
    assert seen["restored"]["orders of purses"] == 1


@pytest.mark.parametrize("release", FROM_0_10)
def test_decisions_on_late_corrections_are_stored_in_version_10_of_the_invoice_folder(opened):
    opened("late")
    assert json.loads(Path("town/invoices/FORMAT").read_text())["format"] == 10
    assert Path("town/invoices/decisions.json").exists()


@pytest.mark.parametrize("release", [each for each in RELEASES if each not in WITHOUT_AN_AGENT_ALONE])
def test_an_agent_without_a_market_finds_its_tariff_prices_readings_and_savings(opened):
    seen = opened("alone")
    assert list(looks.differences(seen, looks.alone())) == []
    assert seen["plans"]
    assert any(each["is_steered"] for each in seen["status"]["savings"])


@pytest.mark.parametrize("release", WITH_A_CONSORTIUM)
def test_a_joint_community_shows_the_same_bills_and_its_proof_checks(opened):
    seen = opened("joint")
    assert list(looks.differences(seen, looks.joint())) == []
    assert all(seen[name] for name in looks.UTILITIES)


@pytest.mark.parametrize("release", WITH_A_CONSORTIUM)
def test_a_ledger_with_a_plugin_verifies_and_the_plugin_keeps_its_digest(opened):
    seen = opened("plugin")
    assert list(looks.differences(seen, looks.plugin())) == []
    assert seen["verify"]["transactions"] == 2


@pytest.mark.parametrize("release", WITH_A_CONSORTIUM)
def test_staff_and_their_token_keep_exactly_their_permissions(opened):
    seen = opened("staff")
    assert list(looks.differences(seen, looks.staff())) == []
    assert seen["pages"] == {"invoices": 200, "users": 403}
    assert seen["beyond the token"] == 403


@pytest.mark.parametrize("release", FROM_RULES_6)
def test_a_peer_to_peer_market_shows_the_same_orders_trades_and_bills(opened):
    seen = opened("peers")
    assert list(looks.differences(seen, looks.peers())) == []
    assert seen["billed"]["read_slot"]["volume_wh"] > 0
    assert seen["cleared"]["read_slot"]["volume_wh"] == 300
    assert seen["open"]["read_slot"]["status"] == "open"
    assert len(seen["open"]["list_orders"]["items"]) == 2


@pytest.mark.parametrize("release", FROM_RULES_7)
def test_a_market_with_batches_stand_ins_and_both_registers_shows_the_same(opened):
    seen = opened("batches")
    assert list(looks.differences(seen, looks.batches())) == []
    assert seen["book"]["volume_wh"] > 0
    assert any(Int64Array.unpack(seen["sums"]["stand_ins"]["sellers"]["charge_nano_per_kwh"]))
    assert sum(Int64Array.unpack(seen["both registers"]["two_way_wh"])) == 300


@pytest.mark.parametrize("release", FROM_RULES_8)
def test_late_corrections_keep_their_invoices_and_the_clerks_decisions(opened, release):
    seen = opened("late")
    assert list(looks.differences(seen, looks.late())) == []
    refund_cents = 19 if release in FROM_0_10 else 36  # 0.9.0 left the gain on energy that never flowed
    assert seen["invoices"][-1] == [5, "ann", -refund_cents]
    assert seen["open corrections"] == {"bob": "confirmed", "tom": "waiting"}


@pytest.mark.parametrize("release", FROM_RULES_8)
def test_a_ledger_from_which_paid_revenue_was_removed_verifies(opened, release):
    opened("office")
    version = RULES_OF_RELEASE[release]
    called = set()
    accounts = RULES[version]["accounts"].under(version)
    accounts.after(lambda _, function, __: called.add(function))
    rules = RuleBook({**RULES, version: {**RULES[version], "accounts": accounts}})
    verify_ledger(LedgerFolder(Path("town/ledger")), rules=rules)
    assert "burn" in called


@pytest.mark.parametrize("release", FROM_RULES_8)
def test_a_market_that_has_moved_to_a_network_proves_the_bills_of_both_ledgers(opened):
    seen = opened("moved")
    assert list(looks.differences(seen, looks.moved())) == []
    before_move, after_move = seen["proofs"]
    assert before_move["invoice_cents"] == before_move["invoice"]["total_cents"]
    assert [bill["day"] for bill in after_move["bills"]] == ["2024-07-03"]
    assert seen["network"]["transactions"] > 0


@pytest.mark.long
@pytest.mark.parametrize("release", FROM_RULES_6)
def test_private_fields_stay_readable_or_erased_and_a_key_keeps_its_history(opened):
    seen = opened("private")
    assert list(looks.differences(seen, looks.private())) == []
    assert [step["price"]["price_nano_per_wh"] for step in seen["story"]["steps"]] == [95_000, 91_000, 91_000]
    assert [change["caller"] for change in seen["history"]["items"]] == ["south.desk", *["north.desk"] * 2]
    assert seen["closed"] == "PRIVATE_DATA_ERASED"


def test_invoices_and_journal_open_as_accounts_and_no_file_changes(opened):
    opened("office")
    folder = Path("town/invoices")
    before = {file: file.read_bytes() for file in folder.rglob("*") if file.is_file()}
    expected, home_of = Counter(), {}
    for file in folder.glob("issued/*.json"):
        it = json.loads(file.read_text())
        home = home_of[file.stem] = it["party_id"].partition(".")[2]
        expected[home] += it["payment"]["carried_cents"] + max(
            it["payment"]["due_cents"], 0
        )  # payouts are out
    for decision in json.loads((folder / "bank/booked-1.json").read_text())["decisions"]:
        for number, cents in decision.get("shares", {}).items():
            if json.loads((folder / f"issued/{number}.json").read_text())["payment"]["due_cents"] > 0:
                expected[home_of[number]] -= cents
    found = {home: json.loads(run("market account town", home, "--json")) for home in expected}
    assert {home: each["entries"][-1]["balance_cents"] for home, each in found.items()} == dict(expected)
    assert {home: each["balance_cents"] for home, each in found.items()} == dict(expected)
    assert {"invoice", "payment", "payout"} <= {e["kind"] for it in found.values() for e in it["entries"]}
    assert not any(each["unbacked_cents"] for each in found.values())
    assert {file: file.read_bytes() for file in folder.rglob("*") if file.is_file()} == before
