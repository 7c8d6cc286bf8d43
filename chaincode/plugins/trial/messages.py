"""The messages between a node and its worker. They strictly take turns on one socket."""

import socket
from collections.abc import Callable
from typing import Final

import msgspec

from chaincode.api import errors
from chaincode.api.context import Block, Caller
from chaincode.api.contract import Kind
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import Outcome, Refusal, Status
from chaincode.api.records import decode
from chaincode.api.state import HistoryRequest
from chaincode.plugins.blueprint import Blueprint

OUT_OF_MEMORY: Final = 86
"""The exit code of a worker that has reached the limit of its heap."""

PROGRESS_BYTES: Final = 1_024
_LENGTH_BYTES: Final = 4
_CHUNK_BYTES: Final = 64 << 10

_COMMON_REFUSALS: Final = {
    kind.code: kind for kind in ChaincodeError.__subclasses__() if kind.__module__ == errors.__name__
}


class _Message(msgspec.Struct, frozen=True, array_like=True, tag=True):
    """A message, which starts with the name of its class."""


class Setup(_Message, frozen=True):
    """The first message to a worker. The `is_shifted` one of the two lives on another clock."""

    plugins: dict[str, Blueprint]
    built_in: list[str]
    is_shifted: bool


class Call(msgspec.Struct, frozen=True, array_like=True):
    """A call of any kind. `recall` tells whether the node keeps dropped records, and all of them."""

    function: str
    arguments: bytes
    kind: Kind
    caller: Caller
    block: Block
    tx_id: str
    recall: tuple[bool, bool] | None = None


class Batch(_Message, frozen=True):
    """Calls for a worker, each of which runs on the unchanged snapshot.

    Attributes
    ----------
    answers : the node's encoded answers to reads that the calls are likely to make, by encoded read
    """

    calls: list[Call]
    answers: dict[bytes, bytes]


class Get(_Message, frozen=True):
    """The worker asks for a value of the state, or for a dropped one."""

    is_dropped: bool
    contract: str
    key: str


class Scan(_Message, frozen=True):
    """The worker asks for up to `limit` rows of a range. It gets them, and whether there may be more."""

    is_dropped: bool
    contract: str
    start: str
    stop: str
    limit: int


class ReadHistory(_Message, frozen=True):
    """The worker asks for a page of a key's history. It gets an `Outcome`."""

    request: HistoryRequest


Read = Get | Scan | ReadHistory


class Progress(msgspec.Struct, frozen=True, array_like=True):
    """The call of a batch that a worker is running, and its timer. The node reads it if the worker ends."""

    number: int
    timer: str = ""


class Run(msgspec.Struct, frozen=True, array_like=True):
    """What one function has done; `writes` and `timers` are digests."""

    function: str
    outcome: Outcome
    writes: bytes = b""
    timers: bytes = b""
    steps: int = 0


class Report(msgspec.Struct, frozen=True, array_like=True):
    """What a worker has found out about one call.

    Attributes
    ----------
    runs : the call, followed by its timers
    is_admitted : False if the call's role or argument is wrong, which no later state can change
    missed_dropped : whether a query has needed a dropped record that the node lacks
    repetition : the runs of a repetition in the same worker, if they were not the same
    """

    runs: list[Run]
    is_admitted: bool = True
    missed_dropped: bool = False
    repetition: list[Run] = []


class Done(_Message, frozen=True):
    """The worker has loaded the plug-ins, or has run the first calls of a batch."""

    reports: list[Report]


encode: Final = msgspec.msgpack.Encoder().encode


def as_error(outcome: Outcome) -> Exception:
    """Return the exception that the other process has met, with the same code, details and words."""
    if outcome.status is Status.INTERNAL:
        return RuntimeError(outcome.log)
    kind = _COMMON_REFUSALS.get(outcome.code, ChaincodeError)
    error = kind.__new__(kind, outcome.log)
    vars(error).update(code=outcome.code, details=decode(outcome.data, Refusal).details)
    return error


def send(connection: socket.socket, data: bytes) -> None:
    """Send one encoded message."""
    connection.sendall(len(data).to_bytes(_LENGTH_BYTES) + data)


def receive(connection: socket.socket, on_timeout: Callable[[], None] = lambda: None) -> bytes:
    """Return the next encoded message; raise `EOFError` if the other side has closed the socket."""
    data = bytearray()
    while len(data) < _LENGTH_BYTES + int.from_bytes(data[:_LENGTH_BYTES]):
        try:
            chunk = connection.recv(_CHUNK_BYTES)
        except TimeoutError:
            on_timeout()
            continue
        if not chunk:
            raise EOFError
        data += chunk
    return bytes(data[_LENGTH_BYTES:])
