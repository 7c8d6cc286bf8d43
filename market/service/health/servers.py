"""Health checks of the market's servers: service, portal, identity service and hold node."""

from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Final

import msgspec

from market.service.health.moment import CheckMoment
from market.storage.heartbeat import read_heartbeat
from market.translation import later
from wattloom.health import Check, CheckDefinition, Part, State
from wattloom.messages import Message, system_reason
from wattloom.monitoring import HEALTHZ, Report

RESTART_S: Final = 300
"""Downtime up to which a stopped server is only a warning, s; it may be restarting."""

TIMEOUT_S: Final = 3.0
LONGEST_REPORT: Final = 1 << 20
RUNS: Final = Message("runs")

SERVICE: Final = CheckDefinition(
    Part.MARKET,
    "service",
    "All homes: nothing is planned or billed.",
    "Start `wattloom market serve`. It makes up for what it has missed.",
)
PORTAL: Final = CheckDefinition(
    Part.PORTAL,
    "service",
    "All homes: no pages and no notices, and agents at home cannot report.",
    "Start `wattloom market portal`. If you no longer run a portal, delete run/portal.json.",
)
IDENTITY: Final = CheckDefinition(
    Part.IDENTITY,
    "service",
    "Meters: they cannot enrol or renew their certificates.",
    "Start `wattloom identity serve` with the --metrics-port that [monitoring] in market.toml names.",
)
HOLDS: Final = CheckDefinition(
    Part.HOLDS,
    "service",
    "Homes that trade privately: they cannot declare trades or get new purses.",
    "Start `wattloom hold serve` with the --metrics-port that [monitoring] in market.toml names.",
)


def check_service(moment: CheckMoment) -> Iterator[Check]:
    """Yield the check that the service runs, and if it does, the checks of its tasks."""
    beat = moment.service
    if moment.is_served:
        if beat is None or beat.has_ended:
            yield SERVICE.ok(Message("is starting"))
        elif beat.is_fresh(moment.now_s):
            yield from (SERVICE.ok(RUNS), *beat.checks)
        else:
            remedy = later("See that its disk has room. If so, the process hangs: restart it.")
            yield SERVICE.failing(
                Message("runs, but gives no sign of life"), since_s=beat.at_s, remedy=remedy
            )
    elif moment.town.is_simulated:
        yield SERVICE.ok(Message("is a simulation, and not running"))
    elif not moment.town.mode.runs_continuously:
        yield SERVICE.ok(Message("is not running; start it when you bill, or book payments"))
    elif beat is not None:
        yield _stopped(SERVICE, moment, beat.at_s, has_ended=beat.has_ended)
    elif moment.last is not None:  # a restored market, or one of an earlier release
        yield _stopped(SERVICE, moment, moment.last.at_s, has_ended=True)
    else:
        yield SERVICE.warning(Message("has not run yet"))


def check_portal(moment: CheckMoment) -> Iterator[Check]:
    """Yield the check that the portal runs, and the checks of its tasks; nothing if it has never run."""
    beat = read_heartbeat(moment.town, "portal")
    if beat is not None and beat.is_fresh(moment.now_s):
        yield from (PORTAL.ok(RUNS), *beat.checks)
    elif beat is not None and moment.town.mode.runs_continuously and not moment.town.is_simulated:
        yield _stopped(PORTAL, moment, beat.at_s, has_ended=beat.has_ended)


def _stopped(concern: CheckDefinition, moment: CheckMoment, at_s: int, *, has_ended: bool) -> Check:
    state = State.WARNING if moment.now_s - at_s < RESTART_S else State.FAILING
    sentence = Message("is stopped") if has_ended else Message("has crashed, or was killed")
    return concern.found(state, sentence, since_s=at_s)


def check_others(moment: CheckMoment) -> Iterator[Check]:
    """Yield the checks of the identity service and the hold node, where the settings name them."""
    ports = moment.town.settings.monitoring
    for concern, port in ((IDENTITY, ports.identity_port), (HOLDS, ports.hold_node_port)):
        if port is not None:
            yield from _ask(concern, port)


def _ask(concern: CheckDefinition, port: int) -> list[Check]:
    try:
        with closing(HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", HEALTHZ)
            report = msgspec.json.decode(connection.getresponse().read(LONGEST_REPORT), type=Report)
    except OSError as error:
        return [
            concern.failing(
                Message(
                    "does not answer on port %(port)s: %(reason)s", port=port, reason=system_reason(error)
                )
            )
        ]
    except (HTTPException, msgspec.DecodeError):
        report = Report(State.OK, [])
    own = [each for each in report.checks if each.part is concern.part]
    return (
        [concern.ok(RUNS), *own]
        if own
        else [concern.failing(Message("another program has port %(port)s", port=port))]
    )
