"""The HTTP connection over which a run controls the machines of a rehearsal.

A request names a step of `Host`, carries the rehearsal's token, and has the step's arguments as a JSON list.
"""

import hmac
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from typing import Final, TypeVar
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

import msgspec
import requests
from flask import Flask, request
from flask.typing import ResponseReturnValue

from loadtest.generator.arrivals import LoadError
from loadtest.generator.process import RunFailed
from loadtest.testbed.host import Host
from loadtest.testbed.rehearsal import Plan, listening_address
from loadtest.testbed.servers import START_S
from loadtest.testbed.staging import ANSWER_S
from wattloom.errors import WattloomError

T = TypeVar("T")

STEPS: Final = (
    "reserve, start_ledger, start_portal, start_service, start_bills, read_note, read_processes, read_bytes, "
    "read_machine, read_speed, stop"
)


class _Quiet(WSGIRequestHandler):
    timeout = ANSWER_S

    def log_message(self, *_: object) -> None:
        """Keep each request out of the log."""


@contextmanager
def control_server(host: Host) -> Iterator[WSGIServer]:
    """Yield a server that performs one step at a time, and stop the host's servers at the end."""
    app = Flask(__name__)

    @app.post(f"/<any({STEPS}):step>")
    def perform(step: str) -> ResponseReturnValue:
        token = request.headers.get("Authorization", "").removeprefix("Bearer ")
        if not hmac.compare_digest(token.encode(), host.plan.token.encode()):
            return "it serves another rehearsal; copy the same folder to all machines", HTTPStatus.FORBIDDEN
        try:
            return msgspec.json.encode(getattr(host, step)(*request.get_json()))
        except (WattloomError, OSError) as error:
            return str(error), HTTPStatus.CONFLICT

    address = listening_address(host.name, host.plan.ports.control)
    try:
        server = make_server(address.partition(":")[0], host.plan.ports.control, app, handler_class=_Quiet)
    except OSError as error:
        raise LoadError(
            f"cannot listen at {address}: {error.strerror}; is the rehearsal served already?"
        ) from error
    with server:
        try:
            yield server
        finally:
            host.stop()


def ask_host(plan: Plan, host: str, step: str, result_type: type[T], *arguments: int) -> T:
    """Let a machine perform a step, and return its result. May raise `RunFailed`."""
    address = f"{host}:{plan.ports.control}"
    try:
        with requests.Session() as session:
            session.trust_env = False  # a proxy must not get the token
            answer = session.post(
                f"http://{address}/{step}",
                json=list(arguments),
                headers={"Authorization": f"Bearer {plan.token}"},
                timeout=(ANSWER_S, 2 * START_S),
            )
    except requests.RequestException as error:
        raise RunFailed(
            f"{address} does not answer; run `wattloom loadtest serve FOLDER --host {host}` on that machine"
        ) from error
    if not answer.ok:
        raise RunFailed(f"{address}: {answer.text}")
    return msgspec.json.decode(answer.content, type=result_type)
