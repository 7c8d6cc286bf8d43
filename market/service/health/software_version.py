"""Check that service and portal are new enough for their network, and declare their release to it."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Final

from msgspec.structs import replace

from chaincode.api import Page
from chaincode.metering.records import HomeBill, PageOfPeriod, Period, PeriodRef, Sums, SumsRef
from market.endpoint import Endpoint
from market.service.health.ledger import TIMEOUT_S
from market.service.health.servers import RUNS
from market.storage.folder import Town
from market.storage.heartbeat import Process
from network.client import Client, ClientError, Refused, ReleaseTooOld, whole
from network.client.release import find_too_old, newer_rules, this_release
from wattloom.health import Check, CheckDefinition, Part, State
from wattloom.messages import Message, message_of
from wattloom.supervision import Supervisor, Task

DECLARE_EVERY_S: Final = 60

RUNS_TOO_OLD: Final = Message(
    "runs, but is too old for its ledger: install the newest release, and restart it"
)

PARTS: Final[dict[Process, Part]] = {"service": Part.MARKET, "portal": Part.PORTAL}

RELEASE: Final = {
    Part.MARKET: CheckDefinition(
        Part.MARKET,
        "release",
        "Nobody while it is a warning. Once it fails, all homes: bills and invoices wait for the upgrade.",
        "Install the newest release of Wattloom, and restart `wattloom market serve`.",
    ),
    Part.PORTAL: CheckDefinition(
        Part.PORTAL,
        "release",
        "Nobody while it is a warning. Once it fails, all homes: pages lack the details and proofs of bills.",
        "Install the newest release of Wattloom, and restart `wattloom market portal`.",
    ),
}

DECLARING: Final = {
    process: Task(
        part,
        "declaring",
        "Other members: before a vote on new rules, they cannot see which release this market runs.",
        "Remove the cause that the check names.",
        does="tells the network its release each minute",
        fails_as=State.WARNING,
    )
    for process, part in PARTS.items()
}


def declare_release(town: Town, endpoint: Endpoint, process: Process, tasks: Supervisor) -> None:
    """Declare this process's release to a gateway, and report whether it knows the ledger's rules."""
    concern = RELEASE[PARTS[process]]
    with (
        endpoint.blocking_client(town.member("utility"), patience_s=TIMEOUT_S) as client,
        suppress(ClientError),  # a lost gateway or a wrong clock, which other checks report
    ):
        found = client.declare(process)
        if (newer := newer_rules(found.rules_version)) is None:
            tasks.report(
                concern.ok(
                    Message(
                        "%(release)s knows the ledger's rules %(rules)s",
                        release=this_release(),
                        rules=found.rules_version,
                    )
                )
            )
            return
        try:
            _read_bills(town, client, found.block_time_s)
        except ReleaseTooOld as error:
            tasks.report(concern.failing(message_of(error)))
        else:
            tasks.report(concern.warning(newer))


def _read_bills(town: Town, client: Client, now_s: int) -> None:
    """Read the days around today as billing does, so that a fault shows before the next bills are due."""
    organisation = town.settings.organisation
    today = town.settings.calendar.day(now_s)
    for back in range(-1, 3):
        start_s = town.settings.slots_of(today - timedelta(days=back)).start
        period = PeriodRef(organisation=organisation, slot_start_s=start_s)
        first = PageOfPeriod(organisation=organisation, slot_start_s=start_s, limit=1)
        with suppress(Refused):  # a day that was never opened
            client.evaluate("metering:read_period", period, whole(Period))
            for bill in client.evaluate("metering:list_bills", first, whole(Page[HomeBill])).items:
                sums = SumsRef(organisation=organisation, slot_start_s=start_s, version=bill.sums)
                client.evaluate("metering:read_sums", sums, whole(Sums))


def with_too_old(checks: Sequence[Check]) -> list[Check]:
    """Return the checks, with `release` failing if any duty or task has found the program too old."""
    found = {each.key: each for each in checks}
    for part, concern in RELEASE.items():
        own = found.get(f"{part}.release")
        faults = [each.text for each in checks if each.part is part and each.state is not State.OK]
        if reason := find_too_old(faults, has_newer_rules=own is not None and own.state is not State.OK):
            found[f"{part}.release"] = concern.failing(reason)
            if (runs := found.get(f"{part}.service")) and runs.message == RUNS:
                found[runs.key] = replace(runs, sentence=str(RUNS_TOO_OLD), message=RUNS_TOO_OLD)
    return list(found.values())
