"""Creates a new solo ledger with its keys and genesis, or resumes an existing one after a stop."""

import shutil
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

from msgspec.structs import replace

from chaincode.api.context import MarketClock
from chaincode.api.errors import ChaincodeError
from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.genesis import GenesisAccount, GenesisState, clock_entries
from chaincode.governance.consensus import rules_at
from chaincode.registry.records import Organisation
from identity.certificates import BACKDATE_S, Authority, PublicAuthority
from identity.tls import TlsAuthority
from network.application.application import Application
from network.application.salts import result_salt
from network.block_records import read_genesis_hash, read_record, require_no_later_block, write_genesis_hash
from network.chain.block import Block, TxResult, block_id, results_hash
from network.chain.encoding import Timestamp
from network.chain.genesis import Genesis, GenesisValidator
from network.chain.validator_key import ValidatorKey
from network.chain.validators import NO_COMMIT, Commit
from network.chain.verify import Tip
from network.solo.folder import LedgerFolder, LedgerFolderError
from network.state.errors import ContractUnknown
from network.state.store import Store
from network.wire import ledger_pb2


def create_ledger(
    path: Path,
    *,
    chain_id: str,
    organisations: Sequence[Authority | PublicAuthority],
    accounts: Sequence[GenesisAccount] = (),
    plugins: Mapping[str, int] = MappingProxyType({}),
    market_clock: MarketClock | None = None,
    now_ns: int | None = None,
    rules_version: int = NEWEST_RULES,
) -> LedgerFolder:
    """Make the folder of a new ledger of these organisations, which begins at `now_ns`, Unix nanoseconds.

    `plugins` are the members' own contracts that it begins with, by name and version. A
    `market_clock` makes it a test ledger.

    Raises
    ------
    LedgerFolderError : the folder is not empty
    GenesisRejected : the chain's id does not fit
    """
    now_ns = time.time_ns() if now_ns is None else now_ns
    state = GenesisState(
        organisations=[
            Organisation(organisation=authority.organisation, ca_certificate=authority.certificate)
            for authority in sorted(organisations, key=lambda authority: authority.organisation)
        ],
        accounts=list(accounts),
        carried=clock_entries(market_clock),
        plugins=dict(plugins),
        rules_version=rules_version,
    )
    start_s = int(time.time()) - BACKDATE_S  # connections go by the machine's clock, whatever the ledger's is
    authority = TlsAuthority.create(f"{chain_id} TLS", not_before_s=start_s)

    def write_tls(tls_path: Path) -> None:
        authority.save(tls_path)
        authority.issue_server(not_before_s=start_s).save(tls_path)

    return write_ledger(path, state, chain_id=chain_id, now_ns=now_ns, write_tls=write_tls)


def write_ledger(
    path: Path, state: GenesisState, *, chain_id: str, now_ns: int, write_tls: Callable[[Path], object]
) -> LedgerFolder:
    """Create a ledger's folder with `state` as its genesis state, and a new validator key."""
    key = ValidatorKey.generate()
    genesis = Genesis(
        chain_id=chain_id,
        genesis_time=Timestamp.of_ns(now_ns),
        validators=(GenesisValidator(key.public_key, 1, name="solo"),),
        app_state=encode(state),
    )
    folder = LedgerFolder.create(path)
    try:
        folder.write(genesis, key)
        write_tls(folder.tls_path)
        folder.make_names_durable()
    except BaseException:
        shutil.rmtree(path, ignore_errors=True)  # a partial folder would block the next attempt
        raise
    return folder


class GenesisStateRejected(LedgerFolderError):
    """The genesis document's `app_state` is not this application's."""


def start_application(store: Store, application: Application, genesis: Genesis) -> None:
    """Write the genesis state into an application that has none yet.

    Raises
    ------
    LedgerFolderError : it was started from another genesis, or this one's state is not the application's
    """
    origin = read_genesis_hash(store)
    if origin is not None:
        _require_same_genesis(origin, genesis)
        return
    try:
        with store.batch() as batch:
            application.init_chain(
                chain_id=genesis.chain_id,
                time_s=genesis.genesis_time.seconds,
                app_state=decode(genesis.app_state, GenesisState),
                batch=batch,
            )
            write_genesis_hash(batch, genesis.hash)
    except (MalformedRecord, ChaincodeError, ContractUnknown) as error:
        raise GenesisStateRejected(f"genesis: app_state: {error}") from error


def resume(store: Store, application: Application, genesis: Genesis) -> tuple[Tip, Commit, bool]:
    """Return the tip, the last block's commit, and whether a header still has to hold the newest root.

    Raises
    ------
    LedgerFolderError : the blocks are not of this genesis
    """
    require_no_later_block(store)
    start_application(store, application, genesis)
    info = application.info()
    if info.height == 0:
        return Tip.of_genesis(genesis, app_hash=info.app_hash), NO_COMMIT, True
    with store.snapshot() as snapshot:
        record = read_record(snapshot, info.height)
    if record is None:
        raise RuntimeError(f"the store has the state of height {info.height} without its block")
    block = Block.decode(record.block)
    with application.overlay() as overlay:
        rules_version = rules_at(overlay, info.height).version
    tip = Tip(
        chain_id=genesis.chain_id,
        initial_height=genesis.initial_height,
        height=info.height + 1,
        last_block_id=block_id(block.header, record.block),
        last_time=block.header.time,
        last_validators=genesis.validator_set,
        validators=genesis.validator_set,
        next_validators=genesis.validator_set,
        params=replace(genesis.params, app_version=block.header.app_version),
        app_hash=info.app_hash,
        last_results_hash=record_results_hash(record, block, rules_version),
    )
    return tip, Commit.decode(record.commit), info.app_hash != block.header.app_hash


def with_rules(tip: Tip, version: int) -> Tip:
    """Return a tip whose next header states the rules `version`; this upgrades a solo ledger."""
    return replace(tip, params=replace(tip.params, app_version=version))


def _require_same_genesis(origin: bytes, genesis: Genesis) -> None:
    """Refuse a genesis other than the store's, since new blocks would then belong to no chain."""
    if origin != genesis.hash:
        raise LedgerFolderError("genesis.json is not the one of the stored blocks: put theirs back")


def record_results_hash(record: ledger_pb2.BlockRecord, block: Block, rules_version: int) -> bytes:
    """Return the hash over a block's results, as the next header holds it."""
    salts = (result_salt(raw, rules_version) for raw in block.txs)
    results = zip(record.results, salts, strict=False)  # `ledger verify` reports a record that lacks some
    return results_hash(TxResult(result.status, result.data, *salt) for result, salt in results)
