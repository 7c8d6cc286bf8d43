"""`ledger verify` reports the damage that a plug-in could do before rules 5."""

import json
import time

from chaincode.genesis import GenesisAccount
from network.application import rules
from network.solo.sequencer import SteppedEngine
from network.solo.start import create_ledger
from tests.chaincode.plugins.samples import plugin
from tests.network.community import CHAIN_ID, Community
from tests.releases.shell import attempt


def test_an_audit_fails_if_all_blocks_replay_but_an_account_cannot_be_read(tmp_path, monkeypatch):
    shop = plugin(tmp_path, "transfer(ctx.within('accounts'), Transfer(payee='hills.ben', amount_nano=-5))")
    monkeypatch.setattr(rules, "installed_rules", lambda: rules.RuleBook(plugins=[shop]))
    hills = Community()
    folder = create_ledger(
        tmp_path / "ledger",
        chain_id=CHAIN_ID,
        organisations=[hills.authority],
        accounts=[GenesisAccount(party_id=hills.party(name)) for name in ("ann", "ben")],
        plugins={"shop": 1},
        rules_version=4,
    )
    engine = SteppedEngine(folder)
    engine.make_blocks([hills.sign("ann", "shop:run", valid_for_s=300)], time_s=int(time.time()))
    engine.stop()
    audit = attempt("ledger verify --json", folder.path)
    assert audit.exit_code == 1
    assert "account/hills.ben cannot be read" in json.loads(audit.stdout)["difference"]
