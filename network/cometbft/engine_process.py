"""Runs `cometbft` as a child process: to run a node, or to read or repair a stopped node's stores.

Inspecting runs in a scratch home, so that nothing in the node's folder changes: a store's tables, which the
engine never rewrites, are linked there, and its other files, which are small, are copied.
"""

import os
import re
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec

from network.cometbft.rpc import NO_SOCKET_PATH, SOCKET_PATH, RpcClient, RpcRefused, RpcUnavailable
from network.engine_binary import find_engine
from wattloom.errors import WattloomError
from wattloom.file_locks import locked
from wattloom.logs import log
from wattloom.processes import tied_to_this_thread

STOP_S = 20.0
"""How long the engine may take to end before it is killed; it syncs its stores."""

LOST_PARTS = {
    b"CONSENSUS FAILURE!!!": "consensus failed",
    b"State sync failed": "no snapshot could be taken over",
    b"Failed to bootstrap node": "the snapshot was not stored",
    b"Failed to store last seen commit": "the snapshot was not stored",
    b"Failed to switch to block sync": "nothing follows the snapshot",
}
"""CometBFT's log messages which mean that a component has failed for good while the process keeps running."""

_UNLIKE_STORES = "`state` and `data` do not belong together, one was lost or damaged: fill the node again"
CAUSES = {
    "no space left on device": "its disk is full: free space, then start the node again",
    "wrong Block.Header.": "this node disagrees with the others",
    "state.AppHash does not match": _UNLIKE_STORES,
    "stores were left in an inconsistent state": _UNLIKE_STORES,
    "StoreBlockHeight (": _UNLIKE_STORES,
    "app block height (": _UNLIKE_STORES,
}
"""Maps phrases in CometBFT's error messages to explanations for the operator."""

KEPT_CHARS = 400

OTHER_RESULTS = (b"wrong Block.Header.AppHash", b"wrong Block.Header.LastResultsHash")
"""CometBFT logs these if a block does not continue from this node's results of the block before it."""


class EngineProcess:
    """A running `cometbft start` process. `on_end` is called with each reason for an unexpected exit.

    It is called from a separate thread, with the root cause first. CometBFT does not always exit when its
    application goes away, so the operating system kills it when the thread that started it ends. Start it
    from the main thread. `on_disagreement` is called when another node turns out to have other results,
    with the height of their block if the engine names it.
    """

    def __init__(
        self,
        program: Path,
        home: Path,
        log_path: Path,
        *,
        on_end: Callable[[str], None],
        on_disagreement: Callable[[int | None], None] = lambda _: None,
    ) -> None:
        self._on_disagreement = on_disagreement
        self._on_end = on_end
        self._stopping = False
        self._log = log_path.open("ab", buffering=0)
        self._process = subprocess.Popen(  # noqa: S603 - the program that was found, in our own folder
            tied_to_this_thread(program, "start", "--home", home),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            # Go listens with Multipath TCP by default, whose sockets refuse the option of `socket_timeouts`.
            env=os.environ | {"GODEBUG": f"multipathtcp=0,{os.environ.get('GODEBUG', '')}"},
        )
        self.pid = self._process.pid
        self._thread = threading.Thread(target=self._listen, name="engine-log", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """End the engine and wait for it."""
        self._stopping = True
        self._process.terminate()
        try:
            self._process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            log.warning("the engine does not end and is killed", waited_s=STOP_S)
            self._process.kill()
        self._thread.join()

    def _listen(self) -> None:
        assert self._process.stdout is not None  # noqa: S101 - for the type checker: it is a pipe
        last, panicked = b"", False
        with self._log:
            for line in self._process.stdout:
                with suppress(
                    OSError
                ):  # a full disk: the log loses lines, and the engine's end is still heard
                    self._log.write(line)
                if any(words in line for words in OTHER_RESULTS):
                    proposal = re.search(rb'"height":(\d+)', line)
                    self._on_disagreement(int(proposal[1]) - 1 if proposal else None)
                for words, lost in LOST_PARTS.items():
                    if words in line:
                        self._tell(lost, line)
                if not panicked and line.strip():  # after a panic line comes only the stack trace
                    last = line
                    panicked = line.startswith(b"panic: ")
        status = self._process.wait()
        self._tell(f"the engine ended with status {status}", last)

    def _tell(self, what: str, line: bytes) -> None:
        if not self._stopping:
            self._on_end(f"{what}: {explain(line)}")


def explain(line: bytes) -> str:
    """Return the error text of a CometBFT log line, with an explanation if one is known."""
    try:
        said = msgspec.json.decode(line, type=_Logged).err
    except (msgspec.MsgspecError, UnicodeDecodeError):
        said = line.decode(errors="replace").strip()
    meaning = next((meaning for words, meaning in CAUSES.items() if words in said), "")
    said = said[:KEPT_CHARS]
    return f"{meaning} ({said})" if meaning else said


class _Logged(msgspec.Struct):
    err: str


STORES = ("blockstore.db", "state.db")
TABLES = (".ldb", ".sst")
START_S = 60.0
SHOWN_LOG_CHARS = 400


class NodeUnreadable(WattloomError):
    """The stores in a node's folder cannot be read; the message says why and what to do."""


class NodeRuns(NodeUnreadable):
    """A running node has the stores open."""


@contextmanager
def inspect_stores(data: Path, genesis: Path) -> Iterator[RpcClient]:
    """Yield an RPC client that reads the stores in a stopped node's `data` folder.

    Raises
    ------
    NodeRuns : a node has it open
    NodeUnreadable : there are no stores, or they are damaged
    EngineMissing : there is no engine to read them with
    """
    program = find_engine()
    with ExitStack() as stack:
        for name in STORES:
            stack.enter_context(_held(data / name))
        home = Path(stack.enter_context(TemporaryDirectory(prefix="wattloom-inspect-")))
        try:
            for name in STORES:
                _link(data / name, home / "data" / name)
            (home / "config").mkdir()
            shutil.copyfile(genesis, home / "config" / "genesis.json")
        except OSError as error:
            raise NodeUnreadable(f"{error.filename} cannot be read: {error.strerror}") from error
        yield stack.enter_context(_serving(program, home))


def compact_stores(data: Path) -> tuple[int, int]:
    """Compact the stores in a stopped node's `data` folder; return their bytes before and after.

    Raises
    ------
    NodeRuns, NodeUnreadable, EngineMissing : see `inspect_stores`; what the stores hold is unchanged
    """
    program = find_engine()
    before = 0
    for name in STORES:
        with _held(data / name):
            before += _bytes_in(data / name)
    with TemporaryDirectory(prefix="wattloom-compact-") as home:  # without the node's configuration
        Path(home, "data").symlink_to(data.absolute())
        command = tied_to_this_thread(program, "experimental-compact-goleveldb", "--home", home)
        for _ in range(2):  # LevelDB may remove the replaced files only when it is opened again
            done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)  # noqa: S603
            said = (done.stdout + done.stderr).strip()
            if done.returncode or "failed to" in said:  # it ends with 0 after an error
                raise NodeUnreadable(
                    f"{data} was not compacted, and holds all it did: {said[-SHOWN_LOG_CHARS:]}"
                )
    return before, sum(_bytes_in(data / name) for name in STORES)


def roll_back_engine(data: Path) -> int:
    """Make the engine of a stopped node execute its last block again; return the height before that block.

    It changes nothing if that block is not executed yet. Source: CometBFT 0.39, `state/rollback.go`.
    """
    with TemporaryDirectory(prefix="wattloom-rollback-") as home:
        Path(home, "data").symlink_to(data.absolute())
        command = tied_to_this_thread(find_engine(), "rollback", "--home", home)
        done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)  # noqa: S603
    found = re.search(r"Rolled back state to height (\d+)", done.stdout)
    if found is None:
        raise NodeUnreadable(f"{data} was not rolled back: {done.stderr.strip()[-SHOWN_LOG_CHARS:]}")
    return int(found[1])


def _bytes_in(store: Path) -> int:
    return sum(path.stat().st_size for path in store.iterdir())


@contextmanager
def _held(store: Path) -> Iterator[None]:
    """Lock a store in the same way as CometBFT, so that no node can open it meanwhile."""
    if not (store / "CURRENT").is_file():
        raise NodeUnreadable(f"{store} holds no blocks: name the folder of a node that has run")
    lock = store / "LOCK"
    if not lock.exists():  # a copy may lack it
        yield
        return
    with ExitStack() as stack:
        try:
            stack.enter_context(locked(lock, wait=False))
        except BlockingIOError:
            raise NodeRuns(
                f"{store} is open in a running node: stop the node, or name its RPC address instead"
            ) from None
        yield


def _link(source: Path, target: Path) -> None:
    target.mkdir(parents=True)
    for path in source.iterdir():
        if path.suffix in TABLES:
            (target / path.name).symlink_to(path.absolute())
        elif path.is_file():
            shutil.copyfile(path, target / path.name)


@contextmanager
def _serving(program: Path, home: Path) -> Iterator[RpcClient]:
    if not SOCKET_PATH.fullmatch(f"{home}/rpc.sock"):
        raise NodeUnreadable(f"{home}: {NO_SOCKET_PATH}")
    address = f"unix://{home}/rpc.sock"
    log_path = home / "log"
    with log_path.open("wb") as log:
        process = subprocess.Popen(  # noqa: S603 - the program that was found, in our own folder
            tied_to_this_thread(program, "inspect", "--home", home, "--rpc.laddr", address),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=subprocess.STDOUT,
        )
    try:
        with RpcClient(address) as client:
            _wait(process, client, log_path)
            yield client
    finally:
        process.terminate()
        process.wait()


def _wait(process: subprocess.Popen[bytes], client: RpcClient, log_path: Path) -> None:
    """Wait until `cometbft inspect` has opened the stores; this is slower after an unclean stop."""
    limit = time.monotonic() + START_S
    while process.poll() is None and time.monotonic() < limit:
        try:
            client.call("header")
        except RpcUnavailable:
            time.sleep(0.02)
        except RpcRefused:
            return
        else:
            return
    said = log_path.read_bytes()[-SHOWN_LOG_CHARS:].decode(errors="replace").strip()
    raise NodeUnreadable(
        f"the node's stores cannot be opened: {said.splitlines()[-1] if said else 'no word'}"
    )
