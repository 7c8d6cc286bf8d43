"""Health checks of the ledger, through its gateways: blocks, clocks, validators and TLS certificates."""

import socket
import ssl
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from sqlalchemy.exc import SQLAlchemyError

from chaincode.governance.messages import Validators
from chaincode.governance.records import SeatStatus
from chaincode.registry.errors import ClientRevoked, PartyBound
from identity.credentials import ClientIdentity
from identity.parsing import load_certificate, to_seconds
from market.service.health.expiry import check_issuing_limit
from market.service.health.governance import check_governance
from market.service.health.moment import CheckMoment, some_of
from market.service.health.votes import check_votes
from market.service.order_books import find_misfit
from market.storage.book_gate import follow_book_gate
from market.storage.folder import Town
from market.storage.ledger import endpoint_of, require_stored_blocks
from market.translation import later
from network.application.timer_alarms import FAILED_TIMERS_QUERY, FailedTimers
from network.client import Client, ClientError, Description, NodeDescription, Refused
from network.signing import describe_signing
from network.solo.folder import LedgerFolderError
from network.state.store import is_being_written
from wattloom import DAY_S
from wattloom.databases import DatabaseUnusable
from wattloom.errors import MachineFault
from wattloom.health import (
    GB,
    Check,
    CheckDefinition,
    Part,
    State,
    check_certificates,
    reason_of,
    state_of_disk,
)
from wattloom.messages import Message, figure, join_messages

TIMEOUT_S: Final = 3.0
NEXT_BLOCK_S, LOOK_AGAIN_S = 4.0, 0.25
"""How long a ledger that seems stalled is watched for progress, and the polling interval, s."""

AHEAD_S: Final = 15
"""Largest normal lead of the ledger's time over this machine's clock, s."""

GATEWAYS: Final = CheckDefinition(
    Part.LEDGER,
    "gateways",
    "All homes, once no gateway answers: sessions, orders and bills wait. None is lost for a day.",
    "Run `wattloom network status` on the nodes' machines, and start the nodes or mend the connection.",
)
WAIT_FOR_NODE: Final = later("Wait, or name a gateway that is up to date in market.toml.")
PROGRESS: Final = CheckDefinition(
    Part.LEDGER,
    "blocks",
    "All homes: sessions, orders and bills wait for the next block.",
    "On a network, more than two thirds of the validators must run and reach each other: see `wattloom "
    "network status`. For a market's own ledger, see the service's log.",
)
STORED_BLOCKS: Final = CheckDefinition(
    Part.LEDGER,
    "blocks",
    "All homes: the service does not start.",
    "Put the ledger's folder back, or restore a backup.",
)
CLOCK: Final = CheckDefinition(
    Part.MARKET,
    "clock",
    "All homes: the ledger refuses transactions that are signed for another time, and gates close unnoticed.",
    "Synchronise this machine's clock (`timedatectl set-ntp true`). If it is right, the validators' are not.",
)
OWN_LEDGER_AHEAD: Final = later(
    "Synchronise this machine's clock (`timedatectl set-ntp true`). If it is right, the ledger has run by a "
    "wrong one: wait until real time has caught up, or restore a backup from before that."
)
LOCKED_OUT: Final = CheckDefinition(
    Part.MARKET,
    "locked_out",
    "All homes that this folder serves: it can write no bill and no invoice.",
    "If a backup of this market was restored elsewhere, stop this copy and run that one. To keep this one "
    "instead, stop both, and run `wattloom market renew-keys` here.",
)
VALIDATORS: Final = CheckDefinition(
    Part.LEDGER,
    "validators",
    "Nobody yet. The ledger stops when a third of its validators or more are down.",
    "Ask the validator's organisation to run `wattloom network status`, and to start its node.",
)
TIMERS: Final = CheckDefinition(
    Part.LEDGER,
    "timers",
    "The homes whose trades or bills wait for that timer. Their money stays locked or unpaid.",
    "Pay nobody by hand. Upgrade the ledger to the newest rules, which runs the timer again. If it still "
    "fails, report the line `timer failed` from the ledger's log.",
)
ORDER_BOOKS: Final = CheckDefinition(
    Part.MARKET,
    "order_books",
    "All homes: they cannot order. Bills go on.",
    "Correct market.toml and restart, or agree on the settings with the utility that runs the order books.",
)
DISKS: Final = CheckDefinition(
    Part.LEDGER,
    "disk",
    "Nobody yet. A node stops once its disk is full.",
    "Ask the node's organisation to free space or enlarge the disk.",
)
TLS: Final = CheckDefinition(
    Part.LEDGER,
    "certificates",
    "Everybody who uses this gateway: no client connects once its certificate has expired.",
    "Run `wattloom identity renew-tls` on the gateway's tls folder. It needs no restart.",
)


@dataclass(frozen=True, slots=True)
class Gateway:
    """One gateway's answers; `lag_s` is how far the ledger's time was behind this machine's clock."""

    address: str
    certificate_ends_s: int | None = None
    found: Description | None = None
    lag_s: float = 0.0
    node: NodeDescription | None = None


def check_ledger(moment: CheckMoment) -> Iterator[Check]:
    """Yield the checks of the market's network, or of its own ledger if the service is running it."""
    town, is_own = moment.town, not moment.town.settings.ledger.gateways
    if leap := town.clock_guard().failing_check():
        yield leap  # the other checks compare the ledger with this machine's clock
        return
    beat = moment.service if moment.is_served and moment.service and not moment.service.has_ended else None
    if (is_own or town.is_simulated) and (beat is None or not beat.gateways):
        return
    endpoint = endpoint_of(town)
    auditor = town.member("auditor")
    addresses = beat.gateways if is_own and beat is not None else endpoint.addresses
    with ThreadPoolExecutor(len(addresses)) as pool:
        gateways = list(
            pool.map(
                partial(ask_gateway, endpoint.ca_certificate, member=None if is_own else auditor), addresses
            )
        )
    yield _reach(gateways, is_own=is_own)
    expiries = [
        (Message("the TLS certificate of %(address)s", address=each.address), each.certificate_ends_s)
        for each in gateways
        if each.certificate_ends_s is not None
    ]
    if expiries:
        yield check_certificates(TLS, expiries, now_s=moment.now_s)
    if nodes := [each.node for each in gateways if each.node is not None]:
        yield _disks(nodes)
    newest = max(gateways, key=lambda each: -1 if each.found is None else each.found.height)
    if newest.found is None or (is_own and town.is_simulated):
        return
    connect = partial(Client, [newest.address], ca_certificate=endpoint.ca_certificate, patience_s=TIMEOUT_S)
    with connect(identity=auditor) as client:
        for check in _time(client, newest.found, newest.lag_s, town.settings.monitoring.block_age_s):
            is_own_clock = is_own and check.name == CLOCK.name and check.state is not State.OK
            yield CLOCK.failing(check.text, remedy=OWN_LEDGER_AHEAD) if is_own_clock else check
        with suppress(ClientError):  # a lost gateway, which another check reports
            yield _timers(client)
            yield from check_governance(town, client)
            if town.has_market:
                yield check_votes(moment, client)
                yield check_issuing_limit(town, client)
        if town.settings.market_id != town.settings.organisation:
            follow_book_gate(town)
            with suppress(ClientError):  # a lost gateway, which another check reports
                misfit = find_misfit(client, town.settings, newest.found.block_time_s + DAY_S)
                yield (
                    ORDER_BOOKS.failing(misfit)
                    if misfit
                    else ORDER_BOOKS.ok(Message("their slots and days are ours"))
                )
        if not is_own:
            with connect(identity=town.member("utility") if town.has_market else auditor) as utility:
                yield from _locked_out(utility)
            with suppress(ClientError):  # a wrong clock or a lost gateway, which other checks report
                if not newest.found.behind_blocks:  # old blocks do not tell who signs now
                    yield from _validators(client, newest.node)


def check_stored_blocks(town: Town) -> list[Check]:
    """Return a failing check if a stopped market's own ledger has lost blocks, or cannot be read."""
    if town.settings.ledger.gateways or town.is_served() or is_being_written(town.ledger().data_path):
        return []
    try:
        require_stored_blocks(town)
    except (LedgerFolderError, MachineFault) as error:
        return [STORED_BLOCKS.failing(reason_of(error), since_s=int(time.time()))]
    except (SQLAlchemyError, DatabaseUnusable):  # the check of the records reports it
        pass
    return []


def ask_gateway(roots: bytes, gateway: str, *, member: ClientIdentity | None = None) -> Gateway:
    """Query one gateway, whose TLS roots are `roots` (PEM); with a `member`, also query its node."""
    try:
        ends_s = _certificate_ends_s(gateway)
    except ConnectionRefusedError:  # a client would go on trying
        return Gateway(gateway)
    except (OSError, ValueError):  # gRPC knows more kinds of addresses
        ends_s = None
    try:
        with Client([gateway], ca_certificate=roots, identity=member, patience_s=TIMEOUT_S) as client:
            found = client.describe()
            node = None
            lag_s = _lag_s(found)
            with suppress(ClientError):  # such as for a wrong clock
                node = None if member is None else client.describe_node()
    except ClientError:
        return Gateway(gateway, ends_s)
    return Gateway(gateway, ends_s, found, lag_s, node)


def _certificate_ends_s(gateway: str) -> int | None:
    """Return the expiry time of a gateway's certificate, without verifying it, as it may have expired."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    place = urlsplit(f"//{gateway}")
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    with (
        socket.create_connection((place.hostname, place.port or 443), TIMEOUT_S / 2) as plain,
        context.wrap_socket(plain) as connection,
    ):
        shown = connection.getpeercert(binary_form=True)
    return None if shown is None else to_seconds(load_certificate(shown).not_valid_after_utc)


def _lag_s(found: Description) -> float:
    """Return how far the ledger's time, which advances even at rest, is behind this machine's clock, s."""
    clock = found.market_clock
    return time.time() - (found.block_time_s if clock is None else clock.machine_s(found.block_time_s))


def _age_s(found: Description) -> float:
    """Return how old the newest block is by this machine's clock."""
    return _lag_s(replace(found, block_time_s=found.newest_block_s))


def _reach(gateways: list[Gateway], *, is_own: bool) -> Check:
    silent = [each.address for each in gateways if each.found is None]
    behind = [each.address for each in gateways if each.found is not None and each.found.behind_blocks]
    if behind and not silent:
        return GATEWAYS.warning(
            Message("catching up: %(gateways)s", gateways=some_of(behind)), remedy=WAIT_FOR_NODE
        )
    if not silent:
        return GATEWAYS.ok(
            Message("answers") if len(gateways) == 1 else Message("all %(count)s answer", count=len(gateways))
        )
    if len(silent) < len(gateways):
        return GATEWAYS.warning(
            Message("no answer from %(gateways)s; the market uses the others", gateways=some_of(silent))
        )
    remedy = later("The ledger runs inside the service: restart `wattloom market serve`.") if is_own else ""
    return GATEWAYS.failing(
        Message("no gateway answers: %(gateways)s", gateways=some_of(silent)), remedy=remedy
    )


def _disks(nodes: list[NodeDescription]) -> Check:
    """Check the nodes' disks. This only warns: the ledger goes on without a node, and its owner must act."""
    full = [
        Message("%(node)s (%(free)s GB free)", node=each.name, free=figure(each.disk_free_bytes / GB, ".1f"))
        for each in nodes
        if state_of_disk(each.disk_free_bytes, each.disk_total_bytes) is not State.OK
    ]
    return (
        DISKS.warning(Message("nearly full: %(nodes)s", nodes=some_of(full)))
        if full
        else DISKS.ok(Message("the gateways' nodes have room"))
    )


def _time(client: Client, found: Description, lag_s: float, block_age_s: int) -> Iterator[Check]:
    """Check progress and clock. In a stall the ledger's time stands still; with a wrong clock it moves on."""
    if found.behind_blocks and (lag_s <= block_age_s or _gone_on(client, found)):
        yield PROGRESS.warning(
            Message("the gateway lacks %(count)s blocks", count=found.behind_blocks), remedy=WAIT_FOR_NODE
        )
        return
    if lag_s > block_age_s:
        newer = _gone_on(client, found)
        if newer is None:
            since_s = int(time.time() - lag_s)
            yield PROGRESS.failing(
                Message("no block after number %(height)s", height=found.height), since_s=since_s
            )
            return
        if (caught_up_s := lag_s - _lag_s(newer)) > NEXT_BLOCK_S and _lag_s(newer) > block_age_s:
            sentence = Message("the gateway catches up, %(seconds)s s just now", seconds=f"{caught_up_s:.0f}")
            yield PROGRESS.warning(sentence, remedy=WAIT_FOR_NODE)
            return
        found = newer
        lag_s = _lag_s(newer)
    if lag_s + NEXT_BLOCK_S < _age_s(found):
        yield PROGRESS.ok(
            Message("the newest block is number %(height)s, and the ledger rests", height=found.height)
        )
    else:
        yield PROGRESS.ok(Message("the newest block is number %(height)s", height=found.height))
    if lag_s > block_age_s:
        yield CLOCK.failing(
            Message("this machine's clock is about %(seconds)s s ahead of the ledger's", seconds=round(lag_s))
        )
    elif lag_s < -AHEAD_S:
        yield CLOCK.failing(
            Message("this machine's clock is about %(seconds)s s behind the ledger's", seconds=round(-lag_s))
        )
    else:
        yield CLOCK.ok(Message("agrees with the ledger's"))


def _gone_on(client: Client, before: Description) -> Description | None:
    until_s = time.monotonic() + NEXT_BLOCK_S
    with suppress(ClientError):
        while time.monotonic() < until_s:
            threading.Event().wait(LOOK_AGAIN_S)
            found = client.describe()
            if found.height > before.height or found.block_time_s > before.block_time_s:
                return found
    return None


def _timers(client: Client) -> Check:
    failed = client.evaluate(FAILED_TIMERS_QUERY, None, FailedTimers).built_in
    if failed:
        return TIMERS.failing(Message("failed timers: %(timers)s", timers=some_of(sorted(failed))))
    return TIMERS.ok(Message("no built-in timer has failed"))


def _locked_out(utility: Client) -> Iterator[Check]:
    """Yield a failing check if the ledger refuses this folder's certificates as replaced or revoked."""
    try:
        utility.evaluate("governance:read_validators", None, Validators)
    except Refused as refused:
        if refused.code in (PartyBound.code, ClientRevoked.code):
            yield LOCKED_OUT.failing(
                Message("the ledger refuses this folder's certificates: others have replaced them")
            )
    except ClientError:  # a lost gateway, which another check reports
        return


def _validators(client: Client, node: NodeDescription | None) -> Iterator[Check]:
    """Yield the check of the validators, unless a node that has just started has no report on them yet."""
    seats = client.evaluate("governance:read_validators", None, Validators).seats
    active = [each for each in seats if each.status is SeatStatus.ACTIVE]
    health = node.validators if node else ()
    if active and not health:
        return
    problems = [] if all(each.signs for each in health) else [describe_signing(health)]
    problems += [Message("%(node)s is suspended", node=each.node) for each in seats if each not in active]
    yield (
        VALIDATORS.warning(join_messages(problems))
        if problems
        else VALIDATORS.ok(Message("all %(count)s sign", count=len(seats)))
    )
