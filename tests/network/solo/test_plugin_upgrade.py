"""The members of a solo ledger vote for a version of a plug-in, and see its rights."""

from contextlib import contextmanager

import pytest

from chaincode.api import Contract
from chaincode.governance.messages import CastVote, Proposal, ProposalView, Propose, Upgrade, UpgradeView
from chaincode.governance.records import InstalledPlugin, Software
from identity.certificates import Authority
from identity.tls import TlsAuthority, TlsIdentity
from network.application.rules import RuleBook
from network.client import Refused, connect
from network.consortium.from_solo import read_solo
from network.gateway import GatewayThread
from network.solo.start import create_ledger
from tests.chaincode.plugins.samples import plugin
from tests.network.community import CHAIN_ID, Community, running
from tests.releases.shell import attempt, run

BODY = "ctx.within('accounts').state.exists('supply')"


class Town:
    """A ledger of two organisations that began under rules 5 with version 1, and has version 2 installed."""

    def __init__(self, path, monkeypatch, uses, body=BODY, others=()):
        self.path = path
        shop = plugin(
            path,
            body,
            top="@shop.transaction()\ndef plan(ctx): ctx.schedule(5, 'later', Lot())",
            timer="1 // 0",
            bottom=f"second = shop.next_version(uses={uses!r})",
        )
        rules = RuleBook(plugins=[shop, shop.functions["run"].call.__globals__["second"], *others])
        for module in ("network.application.rules", "network.consortium.from_solo"):
            monkeypatch.setattr(f"{module}.installed_rules", lambda: rules)
        hills = Community()
        self.admins = {}
        authorities = [
            hills.authority,
            Authority.create("CA", organisation="dale", not_before_s=hills.start_s),
        ]
        for authority in authorities:
            admin = authority.issue_client("admin", role="consortium-admin", not_before_s=hills.start_s)
            admin.save(path / authority.organisation)
            self.admins[authority.organisation] = admin
        self.folder = create_ledger(
            path / "ledger",
            chain_id=CHAIN_ID,
            organisations=authorities,
            plugins={"shop": 1},
            rules_version=5,
        )
        self.note = attempt("ledger upgrade", self.folder.path).output

    @contextmanager
    def served(self):
        with (
            running(self.folder) as engine,
            GatewayThread(engine, tls=TlsIdentity.load(self.folder.tls_path)) as gateway,
        ):
            self.address = gateway.address
            trust = TlsAuthority.load(self.folder.tls_path).ca_pem
            with (
                connect([self.address], ca_certificate=trust, identity=self.admins["hills"]) as hills,
                connect([self.address], ca_certificate=trust, identity=self.admins["dale"]) as dale,
            ):
                yield hills, dale

    def upgrade(self, organisation, name="shop", options=""):
        trust = self.folder.tls_path / "tls-ca.pem"
        line = f"ledger upgrade-plugin {name} --ledger {self.address} {options}"
        return attempt(line, "--ledger-ca", trust, "--as", self.path / organisation)


def run_until_version_2(client):
    """Call the plug-in in each block until the planned upgrade begins."""
    planned = client.evaluate("governance:read_upgrade", None, UpgradeView).planned
    while client.submit("shop:run").height < planned.from_height:
        pass


def test_the_command_upgrades_a_plugin_with_the_rights_that_it_declares(tmp_path, monkeypatch):
    town = Town(tmp_path, monkeypatch, uses=["accounts"])
    assert "wattloom ledger upgrade-plugin shop" in town.note
    with town.served() as (hills, _):
        assert "shop may use accounts." in town.upgrade("hills").stdout
        second = town.upgrade("dale").stdout
        assert "proposal 1 of hills" in second
        assert "executed" in second
        run_until_version_2(hills)
        assert "shop 2 is in force" in town.upgrade("dale").stdout
        missing = town.upgrade("dale", "kiosk")
        assert missing.exit_code != 0
        assert "install its package" in missing.output
    run("ledger verify", town.folder.path)


def test_status_and_refusals_name_a_planned_version(tmp_path, monkeypatch):
    town = Town(tmp_path, monkeypatch, uses=[])
    with town.served() as (hills, _):
        town.upgrade("hills", options="--notice-blocks 1000")
        town.upgrade("dale")
        height = hills.evaluate("governance:read_upgrade", None, UpgradeView).planned.from_height
        with pytest.raises(Refused, match=f"shop:new yet: shop 2 begins with block {height}"):
            hills.submit("shop:new")
    status = attempt("ledger status", town.folder.path).output
    assert "shop 1" in status
    assert f"shop 2 from block {height} on" in status


def test_a_second_upgrade_names_the_first_and_works_once_that_has_begun(tmp_path, monkeypatch):
    town = Town(tmp_path, monkeypatch, uses=["accounts"], others=[Contract("kiosk", summary="A sample.")])
    with town.served() as (hills, _):
        town.upgrade("hills")
        town.upgrade("dale")
        height = hills.evaluate("governance:read_upgrade", None, UpgradeView).planned.from_height
        refused = town.upgrade("hills", "kiosk --accept kiosk")
        assert refused.exit_code == 1
        assert f"the upgrade to shop 2 is planned from block {height}" in refused.output
        assert "run this command for kiosk again" in refused.output
        run_until_version_2(hills)
        assert town.upgrade("hills", "kiosk --accept kiosk").exit_code == 0


def test_an_upgrade_that_fails_at_its_vote_is_an_error(tmp_path, monkeypatch):
    town = Town(tmp_path, monkeypatch, uses=[])
    with town.served() as (hills, _):
        town.upgrade("hills", options="--notice-blocks 25")
        late = hills.evaluate("governance:read_proposal", {"number": 1}, ProposalView).proposal
        while hills.submit("shop:run").height < late.action.from_height - 20:
            pass
        monkeypatch.setattr("network.solo.plugin_upgrade._find_open", lambda *_: late)
        failed = town.upgrade("dale")
    assert failed.exit_code == 1
    assert "UPGRADE_TOO_SOON; run the command again" in failed.output


@pytest.mark.parametrize(
    ("uses", "rights", "remedy"), [(["accounts"], [], "did not grant"), ([], ["accounts"], "declare it")]
)
def test_a_right_must_be_both_declared_and_voted(tmp_path, monkeypatch, uses, rights, remedy):
    town = Town(tmp_path, monkeypatch, uses=uses)
    with town.served() as (hills, dale):
        ledger = hills.describe()
        action = Upgrade(plugins={"shop": 2}, from_height=ledger.height + 60)
        with pytest.raises(Refused, match="rights names kiosk"):
            hills.submit("governance:propose", Propose(action=action, rights={"kiosk": rights}))
        number = hills.submit(
            "governance:propose", Propose(action=action, rights={"shop": rights}), Proposal
        ).result.number
        installed = InstalledPlugin(name="shop", version=2, digest=ledger.plugins["shop", 2])
        for admin in (hills, dale):
            admin.submit("governance:declare_software", Software(versions=[6], plugins=[installed]))
            admin.submit("governance:vote", CastVote(number=number, approve=True))
        with pytest.raises(Refused, match=remedy) as refusal:
            run_until_version_2(hills)
    assert refusal.value.height >= action.from_height  # version 1 has kept its rights under rules 6


def test_an_earlier_version_keeps_its_rights_in_a_network_and_a_failed_timer_is_reported(
    tmp_path, monkeypatch
):
    town = Town(tmp_path, monkeypatch, uses=[])
    with town.served() as (hills, _):
        hills.submit("shop:plan")
        hills.submit("shop:run")
    assert "shop:later has failed as a timer" in attempt("ledger status", town.folder.path).output
    carried = {entry.key: entry.value for entry in read_solo(town.folder).entries}
    assert carried["rights/shop/0000000001"] == b'{"contracts":null}'
    assert carried["first_rules/shop/0000000001"] == b'{"version":5}'


def test_a_new_version_with_a_clock_must_be_accepted_and_only_its_results_are_checked(tmp_path, monkeypatch):
    town = Town(tmp_path, monkeypatch, uses=[], body="import time\nreturn Lot()")
    with town.served() as (hills, _):
        for organisation in ("hills", "dale"):
            refused = town.upgrade(organisation)
            assert refused.exit_code != 0
            assert "--accept shop" in refused.output
            assert "trusted code" in town.upgrade(organisation, "shop --accept shop").stdout
        assert "it is planned" in town.upgrade("dale").stdout
        assert hills.submit("shop:run").data == b'{"energy_wh":0}'
        with pytest.raises(Refused, match="invalid result"):
            run_until_version_2(hills)
