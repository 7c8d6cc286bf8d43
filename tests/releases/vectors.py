"""Single calls of the contracts' own tests, each with the state before it and all that came of it.

They reach the rare branches that no stored ledger does. `python -m tests.releases.vectors FILE` records them.
"""

import hashlib
import sys
from pathlib import Path
from unittest.mock import patch

import msgspec
import pytest

from chaincode.api import Block, Caller, ChaincodeError, Context, Position, execution
from chaincode.api.context import TimerWork
from chaincode.api.contract import Kind
from chaincode.api.records import encode
from chaincode.api.state import MemoryReader, Overlay
from chaincode.installed import CONTRACTS, RULES

MAX_BYTES = 60_000
EACH = 3
"""Of calls that end alike, so many are kept, each from another test."""

apply = execution.apply


class Vector(msgspec.Struct, kw_only=True):
    test: str
    function: str
    kind: Kind
    arguments: bytes
    block: Block
    position: Position
    caller: Caller
    tx_id: str
    state: dict[str, dict[str, bytes]]
    ends: str = ""
    digest: str = ""


def outcome_of(vector, version):
    """Return how a call ends under some rules, and the hash of result, events and writes."""
    reader = MemoryReader()
    reader.apply(vector.state)
    block = vector.block
    if "rules_version" in block.__struct_fields__:  # release 861bf0a has none
        block = msgspec.structs.replace(block, rules_version=version)
    ctx = Context(
        contract="",
        block=block,
        position=vector.position,
        caller=vector.caller,
        tx_id=vector.tx_id,
        overlay=Overlay(reader),
        timer_work=TimerWork() if vector.kind is Kind.TIMER else None,
    )
    done = execution.execute(RULES[version], ctx, vector.function, vector.arguments, kind=vector.kind)
    everything = encode(
        [done.data, done.events, {name: rows for name, rows in ctx.overlay.changes.items() if rows}]
    )
    return done.code or "OK", hashlib.sha256(everything).hexdigest()


class Recorder:
    def __init__(self):
        self.test, self.vectors, self._seen = "", [], {}

    def pytest_runtest_setup(self, item):
        self.test = item.nodeid.partition("[")[0]

    def apply(self, contracts, ctx, function, arguments, *, kind):
        name = function.partition(":")[0]
        if kind is Kind.QUERY or name not in CONTRACTS or contracts.get(name) is not CONTRACTS[name]:
            return apply(contracts, ctx, function, arguments, kind=kind)
        trial = msgspec.structs.replace(ctx, overlay=Overlay(ctx.overlay))
        try:
            data, events = apply(contracts, trial, function, arguments, kind=kind)
        except ChaincodeError as error:
            self._keep(ctx, function, arguments, kind, (error.code, *sorted(error.details)))
            raise
        changes = trial.overlay.changes.items()
        written = {
            (name, key.partition("/")[0], value is None)
            for name, rows in changes
            for key, value in rows.items()
        }
        self._keep(
            ctx, function, arguments, kind, (*sorted({each.name for each in events}), *sorted(written))
        )
        trial.overlay.merge_into(ctx.overlay)
        return data, events

    def _keep(self, ctx, function, arguments, kind, ending):
        tests = self._seen.setdefault((function, ending), set())
        if self.test in tests or len(tests) >= EACH * (1 + 3 * (len(ending) > 2)):
            return
        tests.add(self.test)
        state = {name: dict(ctx.overlay.scan(name, "", "\x7f")) for name in (*CONTRACTS, execution.LEDGER)}
        if len(arguments) + sum(len(value) for rows in state.values() for value in rows.values()) < MAX_BYTES:
            call = {"function": function, "kind": kind, "arguments": arguments, "tx_id": ctx.tx_id}
            where = {"block": ctx.block, "position": ctx.position, "caller": ctx.caller}
            self.vectors.append(Vector(test=self.test, state=state, **call, **where))


def record(file):
    recorder = Recorder()
    with patch.object(execution, "apply", recorder.apply), patch("chaincode.testing.apply", recorder.apply):
        options = ["-q", "-m", "not long and not soak", "--ignore=tests/chaincode/lint"]
        assert pytest.main([*options, "tests/chaincode"], plugins=[recorder]) == 0
    for each in recorder.vectors:
        each.ends, each.digest = outcome_of(each, max(RULES))
    file.write_bytes(msgspec.msgpack.encode(recorder.vectors))


def read(file):
    return msgspec.msgpack.decode(file.read_bytes(), type=list[Vector])


def needs_later_field(schema):
    """Tell whether a record requires a field that was left out because later rules added it."""
    return any(field not in schema["properties"] for field in schema.get("required", ()))


def arguments_of(version):
    """Return who may call each transaction and timer of some rules, and with what, without any prose."""

    def plain(schema, definitions):
        if isinstance(schema, list):
            return [plain(each, definitions) for each in schema]
        if not isinstance(schema, dict):
            return schema
        if "$ref" in schema:
            return plain(definitions[schema["$ref"].rpartition("/")[2]], definitions)
        found = {}
        for name, part in schema.items():
            if name == "properties":
                known = {field: each for field, each in part.items() if each.get("since_rules", 1) <= version}
                found[name] = {field: plain(each, definitions) for field, each in known.items()}
            elif name not in ("title", "description", "discriminator", "negative_since_rules"):
                found[name] = plain(part, definitions)
        if schema.get("negative_since_rules", 1) > version:
            found["minimum"] = 0
        if "anyOf" in found:
            found["anyOf"] = [choice for choice in found["anyOf"] if not needs_later_field(choice)]
        if schema.get("title") == "MeterEnrolment" and "certificates" not in found["properties"]:
            # It needs one of `chain` and `certificates`, which its schema does not say.
            found["required"] = list(dict.fromkeys(["chain", *found["required"]]))
        return found

    return {
        each["name"]: {
            "roles": each["roles"],
            "agents": contract.functions[each["name"].partition(":")[2]].agents,
            "argument": plain(each["argument"], told["$defs"]),
        }
        for contract in RULES[version].values()
        for told in (contract.metadata(),)
        for each in told["functions"]
        if each["kind"] != "query"
    }


if __name__ == "__main__":
    record(Path(sys.argv[1]))
