"""The headers with which a new node verifies a snapshot, so that it needs no other node's RPC port.

CometBFT's state sync asks two RPC servers for the commits and validators of the snapshot's height and the
next two, and for the consensus parameters. Source: `statesync/stateprovider.go`. A member's node collects
these answers, and the new node repeats them to its own engine, which checks them against the trusted header.
"""

import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any, Final

import msgspec

from network.abci.address import remove_stale
from network.cometbft.rpc import RpcClient

HEADERS_AFTER: Final = 2
"""A joining node needs this many later headers to verify a snapshot, or it rejects it permanently."""

VALIDATORS_PER_PAGE: Final = 100
"""The largest page of the RPC, and also the most validators that a ledger can have."""

INTERNAL_ERROR: Final = -32603


def collect_headers(rpc: RpcClient, height: int) -> bytes:
    """Return, as JSON, a node's answers for a snapshot's height. May raise `RpcError`."""
    answers = {f"consensus_params/{height + 1}": rpc.raw("consensus_params", height=height + 1)}
    for header_height in range(height, height + HEADERS_AFTER + 1):
        answers[f"commit/{header_height}"] = rpc.raw("commit", height=header_height)
        answers[f"validators/{header_height}"] = rpc.raw(
            "validators", height=header_height, per_page=VALIDATORS_PER_PAGE
        )
    return msgspec.json.encode({call: msgspec.Raw(answer) for call, answer in answers.items()})


@contextmanager
def serve_headers(headers: bytes, socket_path: Path) -> Iterator[None]:
    """Answer the engine's calls on a Unix socket with the result of `collect_headers`."""
    answers = msgspec.json.decode(headers, type=dict[str, msgspec.Raw])

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            call = msgspec.json.decode(self.rfile.read(int(self.headers["Content-Length"])))
            body = msgspec.json.encode({"jsonrpc": "2.0", "id": call["id"], **_answer(answers, call)})
            self.send_response_only(HTTPStatus.OK)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    remove_stale(socket_path)
    with socketserver.ThreadingUnixStreamServer(str(socket_path), Handler) as server:
        threading.Thread(target=server.serve_forever, name="snapshot-headers", daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def _answer(answers: dict[str, msgspec.Raw], call: dict[str, Any]) -> dict[str, object]:
    height = call["params"].get("height") or 0
    if (found := answers.get(f"{call['method']}/{height}")) is not None:
        return {"result": found}
    # By these words the engine knows that it should try another snapshot.
    missing = f"height {height} is not available"
    return {"error": {"code": INTERNAL_ERROR, "message": "Internal error", "data": missing}}
