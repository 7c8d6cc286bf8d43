"""The metrics port of a server: `/metrics` for Prometheus and `/healthz` for people, on loopback alone."""

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from http import HTTPStatus
from socketserver import ThreadingMixIn
from typing import Final
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server
from wsgiref.types import StartResponse, WSGIEnvironment

import msgspec
from prometheus_client import CollectorRegistry, make_wsgi_app
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from wattloom.errors import WattloomError
from wattloom.health import Check, State, worst
from wattloom.ports import LOOPBACK
from wattloom.process_metrics import ProcessMetrics

HEALTHZ: Final = "/healthz"

Checks = Callable[[], Sequence[Check]]


class ServerNotStarted(WattloomError):
    """The address cannot be listened on."""


class Report(msgspec.Struct, frozen=True):
    """The answer of `/healthz` on a metrics port."""

    state: State
    checks: Sequence[Check]


def http_status(state: State) -> HTTPStatus:
    """Return the HTTP status of `/healthz`; a warning gives 200, as it is no reason for a restart."""
    return HTTPStatus.SERVICE_UNAVAILABLE if state is State.FAILING else HTTPStatus.OK


class CheckMetrics(Collector):
    """Exports health checks to Prometheus, without their messages, which change and may name homes."""

    def __init__(self, checks: Checks, organisation: str) -> None:
        self._checks = checks
        self._organisation = organisation

    def collect(self) -> Iterable[GaugeMetricFamily]:
        """Return the metrics of this moment."""
        labels = ["organisation", "part", "check"]
        state = GaugeMetricFamily("wattloom_check_state", "0: ok, 1: warning, 2: failing.", labels=labels)
        since = GaugeMetricFamily(
            "wattloom_check_since_timestamp_seconds", "Since when the check has its state.", labels=labels
        )
        advice = GaugeMetricFamily(
            "wattloom_check_advice_info",
            "Whom a check that is not ok affects, and what to do.",
            labels=[*labels, "affects", "remedy"],
        )
        for check in self._checks():
            own = [self._organisation, str(check.part), check.name]
            state.add_metric(own, check.state.level)
            since.add_metric(own, check.since_s)
            if check.state is not State.OK:
                advice.add_metric([*own, check.affects, check.remedy], 1)
        return state, since, advice


class _Server(ThreadingMixIn, WSGIServer):
    daemon_threads = True


class _Quiet(WSGIRequestHandler):
    timeout = 30

    def log_message(self, *_: object) -> None:
        """Keep each scrape out of the log."""


@contextmanager
def serving_metrics(
    port: int | None, registry: CollectorRegistry, checks: Checks = list, *, organisation: str = ""
) -> Iterator[None]:
    """Serve metrics and checks on `port`, if given, during the context. May raise `ServerNotStarted`."""
    if port is None:
        yield
        return
    metrics = make_wsgi_app(registry)

    def answer(environ: WSGIEnvironment, start: StartResponse) -> Iterable[bytes]:
        if environ["PATH_INFO"] != HEALTHZ:
            return metrics(environ, start)  # type: ignore[no-any-return]
        found = checks()
        status = http_status(worst(found))
        start(f"{status.value} {status.phrase}", [("Content-Type", "application/json")])
        return [msgspec.json.encode(Report(worst(found), found))]

    try:
        server = make_server(LOOPBACK, port, answer, _Server, _Quiet)
    except OSError as error:
        raise ServerNotStarted(f"cannot serve metrics on {LOOPBACK}:{port}: {error.strerror}") from error
    collectors = (CheckMetrics(checks, organisation), ProcessMetrics())
    for collector in collectors:
        registry.register(collector)
    thread = threading.Thread(target=server.serve_forever, name="metrics", daemon=True)
    thread.start()
    try:
        yield
    finally:
        server.shutdown()
        server.server_close()
        thread.join()
        for collector in collectors:
            registry.unregister(collector)
