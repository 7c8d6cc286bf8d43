"""Finds the trouble that plug-ins can cause on a node, for its log, its metrics and `network status`."""

import time
from collections.abc import Iterator
from contextlib import suppress

import msgspec

from chaincode.governance.consensus import rules_at
from chaincode.governance.records import Rules
from chaincode.plugins.running import functions_of_block
from network.application.rules import RuleBook
from network.application.timer_alarms import TimerMonitor
from network.application.watchdog import long_calls
from network.consortium.errors import FolderError
from network.consortium.layout import NodeFolder, write_whole
from network.state.history import StateReader, read_version
from network.state.store import Store
from wattloom.errors import MachineFault
from wattloom.logs import log

RECOVERY = 'see "Recover from a faulty contract" in the manual'
INSTALL = "install its package, and restart the node"
_FAR_HEIGHT = 10**10


class Disagreement(msgspec.Struct, frozen=True):
    """A block for which a proposer has other results than this node, and the plug-ins' functions in it."""

    height: int
    functions: tuple[str, ...]

    def __str__(self) -> str:
        called = ", ".join(self.functions) or "no plug-in"
        return f"other nodes have different results for block {self.height}, which called {called}"


def record_disagreement(node: NodeFolder, height: int) -> None:
    """Log and save that a proposal does not continue from this node's results of its last block."""
    if disagreement_at(node, height) is None:
        found = Disagreement(height, functions_of_block(node.calls_path, height))
        log.error("other nodes have different results", height=height, functions=", ".join(found.functions))
        with suppress(FolderError):  # the log has it
            write_whole(node.disagreement_path, msgspec.json.encode(found))


def disagreement_at(node: NodeFolder, height: int) -> Disagreement | None:
    """Return the disagreement about a node's last block. One about an earlier block has been settled."""
    try:
        found = msgspec.json.decode(node.disagreement_path.read_bytes(), type=Disagreement)
    except (OSError, msgspec.MsgspecError):
        return None
    return found if found.height == height else None


def record_installed(node: NodeFolder, rules: RuleBook) -> None:
    """Save which plug-ins a node has loaded. Others may be installed while it runs."""
    write_whole(node.plugins_path, msgspec.json.encode(list(rules.plugins)))
    node.refused_snapshot_path.unlink(missing_ok=True)


def plugin_alarms(node: NodeFolder, *, is_running: bool) -> Iterator[str]:
    """Yield an alarm for long calls, a disagreement, a missing plug-in, and suspended timers."""
    for call in long_calls(node.calls_path) if is_running else ():
        running_s = int(time.time()) - call.started_s
        yield f"{node.name}: {call.functions[0]} has run for {running_s} s at block {call.height}; {RECOVERY}"
    if not (node.state_path / "data.mdb").exists():
        return
    with suppress(MachineFault), Store(node.state_path, read_only=True) as store:
        with store.snapshot() as view:
            version = read_version(view)
            newest_rules = rules_at(StateReader(view), _FAR_HEIGHT)
        if version is not None and (found := disagreement_at(node, version.height)):
            yield f"{node.name}: {found}; {RECOVERY}"
        if not (version and version.height) and node.refused_snapshot_path.exists():
            contract = node.refused_snapshot_path.read_text("utf-8")[:64]
            yield f"{node.name}: the others' snapshot needs the contract {contract!r}; {INSTALL}"
        if is_running:
            yield from _missing_plugins(node, newest_rules)
        yield from TimerMonitor(store).failed_timers().alarms(RECOVERY)


def _missing_plugins(node: NodeFolder, rules: Rules) -> Iterator[str]:
    try:
        loaded = msgspec.json.decode(node.plugins_path.read_bytes(), type=list[tuple[str, int]])
    except (OSError, msgspec.MsgspecError):  # an earlier release has started the node
        return
    for name, version in rules.plugins.items():
        if (name, version) not in loaded:
            yield (
                f"{node.name}: it lacks the contract {name} {version}, "
                f"and stops at block {rules.from_height}; {INSTALL}"
            )
