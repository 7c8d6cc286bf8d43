"""Proves a value against the state root, and checks the whole stored state by recomputing every hash."""

from collections.abc import Iterable, Iterator

import msgspec

from chaincode.api.state import LEDGER
from network.chain.errors import ProofRejected
from network.chain.merkle import ValueOp, encode_ops, verify_value
from network.state.buckets import (
    SECRET_KEY,
    SECRET_ROW,
    Bucket,
    bucket_of,
    decode,
    encode,
    entry_hash,
    packed_root,
    state_path,
    store_name,
)
from network.state.errors import KeyAbsent, StateCorrupt, StateError
from network.state.history import (
    SEPARATOR,
    StateVersion,
    all_rows,
    go_back,
    go_back_in_bucket,
    oldest_recorded,
    read_version,
    steps_back,
)
from network.state.store import BUCKETS, STATE, UNDO
from network.state.trees import (
    Changes,
    Records,
    Row,
    StateTrees,
    build_trees,
    change_trees,
    hashes_above,
    parse_store_name,
    prove_bucket,
    root_over,
)
from network.state.views import View


class StateProof(msgspec.Struct, frozen=True):
    """A value at a height, with the Merkle proof from its key to that height's state root."""

    height: int
    value: bytes
    ops: tuple[ValueOp, ...]

    def encode(self) -> bytes:
        """Return the steps as CometBFT's `ProofOps`, the form that its light client and our gateway carry."""
        return encode_ops(self.ops)


def prove_value(
    view: View, forest: StateTrees, version: StateVersion, contract: str, key: str, *, height: int
) -> StateProof:
    """Return a key's value at a kept height with its proof; the trees may be older than the view.

    Raises
    ------
    KeyAbsent : there was no value, and absence has no proof
    StateCorrupt : what is kept of the height does not make its state root
    """
    raw = key.encode()
    path = state_path(contract, key)
    bucket = bucket_of(raw)
    then, lost, values = go_back_in_bucket(view, version, height, contract, bucket)
    value = values[key] if key in values else view.get(STATE, _row(contract, raw))
    if value is None:
        raise KeyAbsent(contract, key, height)
    stored = decode(view.get(BUCKETS, path[0]))
    secret = _secret_at(view, version, height)
    if secret != view.get(STATE, SECRET_ROW):  # the stored hashes have salts that came later
        values = {each.decode(): view.get(STATE, _row(contract, each)) for each in stored.keys} | values
    for changed, old in values.items():
        stored.put(changed.encode(), None if old is None else entry_hash(changed.encode(), old, secret))
    root = packed_root(stored.hashes)
    steps = (
        ValueOp(raw, stored.prove(raw) if secret is None else stored.prove_salted(raw, value, secret)),
        ValueOp(path[0], prove_bucket(forest, then.contracts, contract, bucket, root, lost)),
    )
    try:
        verify_value(steps, then.root, path, value)
    except ProofRejected as error:
        place = f"height {height}"
        raise StateCorrupt(place, "what is kept of it does not make its state root") from error
    return StateProof(height, value, steps)


def _secret_at(view: View, version: StateVersion, height: int) -> bytes | None:
    """Return the secret that salted the leaves of a kept height, or None."""
    secret = view.get(STATE, SECRET_ROW)
    if secret is None:
        return None
    *_, old_values = go_back_in_bucket(view, version, height, LEDGER, bucket_of(SECRET_KEY.encode()))
    return old_values.get(SECRET_KEY, secret)


def check_state(view: View, contracts: tuple[str, ...]) -> None:
    """Raise `StateCorrupt` at the first mismatch among values, buckets, roots and undo records."""
    secret = view.get(STATE, SECRET_ROW)
    keys = sum(
        _check_bucket(view, name, record, secret) for name, record in view.items(BUCKETS)
    )  # (1) keys to values
    if keys != view.count(STATE):  # (2) values to keys
        _find_stray(view)
    version = read_version(view)
    if version is None:
        if view.count(STATE) or view.count(UNDO):
            raise StateCorrupt("the record of the height", "it is missing")
        return
    forest = build_trees(contracts, view.items(BUCKETS))
    _check_root(forest, version, "the buckets do not make the state root")  # (3) buckets to root
    _check_ways_back(view, forest, version)  # (4) the present to the past


def _check_bucket(view: View, name: bytes, record: bytes, secret: bytes | None) -> int:
    """Check one bucket against its keys' values, and return how many there are."""
    contract, number = parse_store_name(name)
    stored = decode(record)
    again = Bucket([], b"")
    for raw in stored.keys:
        value = view.get(STATE, _row(contract, raw))
        if value is None:
            raise StateCorrupt(_place(contract, raw), "its value is missing")
        if bucket_of(raw) != number:
            raise StateCorrupt(_place(contract, raw), f"it stands in bucket {name.decode()}")
        again.put(raw, entry_hash(raw, value, secret))
    if encode(again) != record:
        pairs = zip(stored.keys, stored.leaves(), again.keys, again.leaves(), strict=False)
        for raw, leaf, raw_again, leaf_again in pairs:
            if (raw, leaf) != (raw_again, leaf_again):
                raise StateCorrupt(_place(contract, raw), "its value has another hash than its bucket says")
        raise StateCorrupt(f"bucket {name.decode()}", "its record is not what its keys make it")
    return len(stored.keys)


def _find_stray(view: View) -> None:
    for row, _ in view.items(STATE):
        contract, _, raw = row.partition(SEPARATOR.encode())
        name = store_name(contract.decode(errors="replace"), bucket_of(raw))
        if raw not in decode(view.get(BUCKETS, name)).keys:
            raise StateCorrupt(_place(contract.decode(errors="replace"), raw), "it is in no bucket")


def _check_root(forest: StateTrees, version: StateVersion, what: str) -> None:
    if root_over(forest, version.contracts) != version.root:
        raise StateCorrupt(f"height {version.height}", what)


def _check_ways_back(view: View, forest: StateTrees, version: StateVersion) -> None:
    oldest = oldest_recorded(view, version.height)
    if view.count(UNDO) != version.height - oldest:
        raise StateCorrupt("the undo records", f"they do not lead from height {version.height} to {oldest}")
    read = view.getter(BUCKETS)
    earlier = Records()
    secret = view.get(STATE, SECRET_ROW)
    for height, undo in steps_back(view, version.height, oldest):
        place = f"the undo record of height {height}"
        changes = Changes()
        undo.put_back(changes)
        rehashed: Iterable[Row] = ()
        if SECRET_KEY in changes.get(LEDGER, ()):
            secret, rehashed = changes[LEDGER][SECRET_KEY], _rows_at(view, version, height)
        try:
            forest, records = change_trees(
                forest,
                lambda name: earlier[name] if name in earlier else read(name),
                changes,
                secret=secret,
                rehashed=rehashed,
            )
        except (StateError, IndexError) as error:
            raise StateCorrupt(place, f"it names no contract or key: {error}") from error
        earlier.update(records)
        if undo.before.height != height - 1:
            raise StateCorrupt(place, "it does not lead to the height before")
        if undo.hashes != hashes_above(forest, records):
            raise StateCorrupt(place, "its hashes are not those of the height before")
        _check_root(forest, undo.before, f"{place} does not lead to its state root")


def _rows_at(view: View, version: StateVersion, height: int) -> Iterator[Row]:
    """Yield all rows of a height whose undo records are stored, in any order."""
    past = go_back(view, height, kept_heights=version.height)
    for contract, key, value in all_rows(view):
        if key not in past.get(contract, ()):
            yield contract, key, value
    for contract, values in past.items():
        yield from ((contract, key, old) for key, old in values.items() if old is not None)


def _row(contract: str, raw: bytes) -> bytes:
    return contract.encode() + SEPARATOR.encode() + raw


def _place(contract: str, raw: bytes) -> str:
    return f"{contract}:{raw.decode(errors='replace')}"
