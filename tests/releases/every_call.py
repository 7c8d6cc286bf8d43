"""Ledgers in which every transaction and timer comes to a result: `python -m tests.releases.every_call OUT`.

One is that of the conformance suite, which then lives on for 14 months. The second has seats, and
the third is a test ledger whose clock is moved.
"""

import shutil
import sys
import tempfile
import time
from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from chaincode.accounts.debts import BookDebtStatement
from chaincode.accounts.records import Amount, Party, Transfer
from chaincode.api.context import MarketClock
from chaincode.api.records import decode, encode
from chaincode.escrow.hold_nodes import KEEP_S, TERM_S
from chaincode.escrow.records import Exit, HoldNode, Ordered, OrderRef, Reclaim
from chaincode.escrow.statements import purpose_of, reclaim_statement
from chaincode.genesis import GenesisSeat, GenesisState
from chaincode.governance.authorities import NewAuthority
from chaincode.governance.clock import MoveClock
from chaincode.governance.messages import AddValidator, CastVote, Proposal, Propose, TakeSeat
from chaincode.governance.readers import NodeContact
from chaincode.governance.validators import OFFER_S, seat_statement
from chaincode.registry.records import Manufacturer, Organisation
from identity.certificates import Authority
from identity.digests import replacement_statement
from network.block_records import TABLES
from network.chain.validator_key import ValidatorKey
from network.solo.folder import LedgerFolder
from network.solo.sequencer import SteppedEngine
from network.solo.start import create_ledger
from network.state.store import Store
from network.transactions import sign
from tests.chaincode.escrow import world
from tests.conformance import ledgers
from wattloom import DAY_S

LEFT_OUT = ("large_values", "concurrency", "replay", "restart", "completeness")
"""Conformance tests that make a ledger large, and call nothing new."""


class Stepped:
    """A ledger whose time is moved by hand, and members of its organisations."""

    def __init__(self, folder, authorities):
        self.engine, self.now_s = SteppedEngine(folder), int(time.time())
        self._authorities, self._members = authorities, {}

    def wait(self, seconds):
        self.now_s += seconds
        for _ in range(3):  # timers may set further ones
            self.engine.make_blocks([], time_s=self.now_s)
            self.now_s += 1

    def submit(self, party_id, role, function, argument):
        """Return the record of the block in which a call has succeeded."""
        organisation, _, name = party_id.partition(".")
        if party_id not in self._members:
            issued = self._authorities[organisation].issue_client(
                name, role=role, not_before_s=self.now_s - 60
            )
            self._members[party_id] = issued
        tx = sign(
            self._members[party_id],
            chain_id=self.engine.chain_id,
            function=function,
            arguments=encode(argument),
            valid_until_s=self.now_s + 60,
            introduce=True,
        )
        [record] = self.engine.make_blocks([tx], time_s=self.now_s)
        assert [each.status for each in record.results] == [0], (function, record.results)
        return record


def conformance(out):
    authorities, make = {}, ledgers.authority

    def keep(name, **options):
        made = make(name, **options)
        authorities.setdefault(name, made)
        return made

    with tempfile.TemporaryDirectory() as scratch, patch.object(ledgers, "authority", keep):
        ignored = [f"--ignore=tests/conformance/test_{name}.py" for name in LEFT_OUT]
        on_solo = ["-q", "-k", "solo", f"--basetemp={scratch}/t", "tests/conformance"]
        assert pytest.main([*on_solo, *ignored]) == 0
        folder = LedgerFolder(Path(scratch, "t/solo0/ledger"))
        live_on(Stepped(folder, authorities))
        keep_compact(folder, out)


def live_on(ledger):
    """Cancel an order that nobody signs, reclaim a purse after its term, and let the slowest timers run."""
    home, bank = ("north.patient", "home"), ("north.late-bank", "settlement-agent")
    chain_id, purse = ledger.engine.chain_id, world.purse("kept")
    ledger.submit(*home, "accounts:open", Party(party_id=home[0]))
    ledger.submit(*bank, "accounts:mint", Amount(party_id=home[0], amount_nano=2 * world.UNIT))

    def order(name):
        request, opened = world.ordering(name, chain_id=chain_id)
        return decode(ledger.submit(*home, "escrow:order_purses", request).results[0].data, Ordered), opened

    (unsigned, _), (kept, opened) = order("unsigned"), order("kept")
    signing = world.signing(kept)
    ledger.submit(*bank, "escrow:sign_order", signing)
    payee, owed_nano = ("south.paid", "home"), 10**12
    ledger.submit(*payee, "accounts:open", Party(party_id=payee[0]))
    ledger.submit(*bank, "accounts:mint", Amount(party_id=home[0], amount_nano=owed_nano))
    ledger.submit(*home, "accounts:transfer", Transfer(payee=payee[0], amount_nano=owed_nano))
    for _ in range(4):
        ledger.wait(DAY_S)
    paid = BookDebtStatement(debtor="north", until_day=ledger.now_s // DAY_S, amount_nano=1)
    ledger.submit("south.late-bank", "settlement-agent", "accounts:book_debt_statement", paid)
    ledger.submit(
        *home, "escrow:cancel_order", OrderRef(term=1, organisation="north", order_id=unsigned.order_id)
    )
    ledger.wait(TERM_S)
    way, until_s = Exit(party_id=home[0]), ledger.now_s + 600
    statement = reclaim_statement(chain_id, purse=purse, purpose=purpose_of(way), until_s=until_s)
    key = world.key("kept")
    signed = {"public_key": key.spki, "signature": key.sign(statement), "opening": opened(signing.signatures)}
    ledger.submit(*home, "escrow:reclaim", Reclaim(purse=purse, term=1, exit=way, until_s=until_s, **signed))
    ledger.wait(KEEP_S)
    ledger.engine.stop()


def seats(out):
    """One organisation with a seat admits others at once, and offers two seats: one is taken, one lapses."""
    authorities = {name: ledgers.authority(name) for name in ("north", "south")}
    folder = create_ledger(out, chain_id="seats", organisations=[authorities["north"]])
    genesis, first = folder.genesis(), ValidatorKey.generate()
    seat = GenesisSeat(organisation="north", node="north-1", public_key=first.public_key)
    state = replace(decode(genesis.app_state, GenesisState), validators=[seat])
    folder.genesis_path.write_bytes(replace(genesis, app_state=encode(state)).encode())
    ledger, admin = Stepped(folder, authorities), ("north.admin", "consortium-admin")
    south = Organisation(organisation="south", ca_certificate=authorities["south"].certificate)
    acme = Authority.create("acme", organisation="acme", not_before_s=ledgers.START_S, path_length=1)
    ledger.submit(*admin, "governance:add_organisation", south)
    maker = Manufacturer(manufacturer="acme", root_certificate=acme.certificate)
    ledger.submit(*admin, "governance:add_manufacturer", maker)
    for number, node in enumerate(("north-2", "north-3")):
        key = ValidatorKey.generate()
        action = AddValidator(
            organisation="north", node=node, public_key=key.public_key, node_id=f"{number:040}"
        )
        opened = decode(
            ledger.submit(*admin, "governance:propose", Propose(action=action)).results[0].data, Proposal
        )
        block = ledger.submit(*admin, "governance:vote", CastVote(number=opened.number, approve=True))
    statement = seat_statement("seats", organisation="north", node=node, block_hash=block.hash.hex())
    ledger.submit(*admin, "governance:take_seat", TakeSeat(node=node, signature=key.sign(statement)))
    ledger.submit(*admin, "governance:declare_packages", {"plugins": []})
    contact = NodeContact(node="north-1", node_key=first.public_key, address="north:7490", tls_root=b"root")
    ledger.submit(*admin, "governance:declare_reader", contact)
    ledger.submit(*admin, "governance:withdraw_reader", {"node": "north-1"})
    ledger.submit(*admin, "governance:retry_timers", {})
    own = HoldNode(organisation="north", public_key=world.key("node").spki, address="north:7490")
    ledger.submit("north.utility", "utility", "escrow:register_market_node", own)
    ledger.wait(OFFER_S + 1)
    new = Authority.create("next", organisation="north", not_before_s=ledgers.START_S).certificate
    asked = {"organisation": "north", "ca_certificate": new, "until_s": ledger.now_s + DAY_S}
    signature = first.sign(replacement_statement("seats", **asked))
    ledger.submit(
        *admin, "governance:approve_authority", NewAuthority(node="north-1", signature=signature, **asked)
    )
    ledger.engine.stop()


def moved_clock(out):
    north, now_s = ledgers.authority("north"), int(time.time())
    clock = MarketClock(start_s=now_s, since_s=now_s)
    ledger = Stepped(
        create_ledger(out, chain_id="clock", organisations=[north], market_clock=clock), {"north": north}
    )
    ledger.submit("north.admin", "consortium-admin", "governance:move_clock", MoveClock(to_s=now_s + DAY_S))
    ledger.wait(60)
    ledger.engine.stop()


def keep_compact(folder, out):
    (out / "data").mkdir(parents=True)
    shutil.copy(folder.genesis_path, out)
    with Store(folder.data_path, tables=TABLES, read_only=True) as store:
        store.copy_to(out / "data")


if __name__ == "__main__":
    seats(Path(sys.argv[1], "seats"))
    moved_clock(Path(sys.argv[1], "clock"))
    conformance(Path(sys.argv[1], "conformance"))
