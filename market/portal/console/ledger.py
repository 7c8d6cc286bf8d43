"""The console's ledger access, with the read-only key of the utility's auditor."""

from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import Final, Literal

import msgspec

from market.portal import signing
from market.portal.context import Portal, the_portal
from market.portal.language import gettext, translated
from market.read_model.blocks import Reader
from market.read_model.indexer import Indexer
from market.service.health.ledger import ask_gateway
from market.storage.folder import Town
from market.storage.heartbeat import file_of, read_note, write_note
from network.client import ClientError, NotAnswered, Refused
from wattloom.health import Part, State
from wattloom.supervision import Task

INDEX_EVERY_S: Final = 5.0

INDEXING: Final = Task(
    Part.PORTAL,
    "explorer",
    "Staff and auditors: the explorer's search lacks the newest transactions.",
    "Remove the cause that the check names; the portal goes on where it was.",
    does="indexes the ledger's blocks",
    fails_as=State.WARNING,
)


class _NodeNames(msgspec.Struct, frozen=True):
    by_address: dict[str, str]
    format: Literal[1] = 1


def read_ledger(portal: Portal | None = None) -> Reader:
    """Return a ledger reader with the auditor's key, for use in a `with` block."""
    portal = portal or the_portal()
    return Reader(portal.ledger(), portal.town.member("auditor"), patience_s=signing.TIMEOUT_S)


def unanswered(error: ClientError) -> str:
    """Return the message for a page that could not query the ledger."""
    if isinstance(error, NotAnswered):  # gRPC's own words add nothing to those of the checks
        return gettext("No gateway answers.")
    return gettext("The ledger gives no answer: %(reason)s", reason=translated(error))


def index_blocks(portal: Portal) -> None:
    """Bring the explorer's index up to the ledger's height; raise `ClientError`, or a database's errors."""
    with read_ledger(portal) as reader:
        Indexer(portal.views.database).catch_up(reader)


def remember_nodes(town: Town, names: Mapping[str, str]) -> dict[str, str]:
    """Store node names by gateway address, and return all known names, including stopped nodes'."""
    file = file_of(town, "nodes")
    before = (read_note(file, _NodeNames) or _NodeNames({})).by_address
    known = before | {address: name for address, name in names.items() if name}
    if known != before:
        write_note(file, _NodeNames(known))
    return known


def learn_nodes(portal: Portal) -> None:
    """Ask a network's gateways for their nodes' names, which may be needed before anybody opens a page."""
    if portal.town.settings.ledger.gateways:
        endpoint = portal.ledger()
        auditor = portal.town.member("auditor")
        asked = (ask_gateway(endpoint.ca_certificate, each, member=auditor) for each in endpoint.addresses)
        remember_nodes(portal.town, {each.address: each.node.name for each in asked if each.node})


def keep_indexing(portal: Portal) -> None:
    """Start a background task that runs `index_blocks` until the portal stops."""
    learn_once = cache(learn_nodes)

    def step() -> None:
        try:
            with suppress(NotAnswered):  # the ledger's own checks say so, and the explorer says how far it is
                index_blocks(portal)
                learn_once(portal)
        except Refused as refusal:
            if not (portal.town.is_simulated and refusal.code == "TRANSACTION_EXPIRED"):  # its clock jumps
                raise

    portal.tasks.repeat_in_thread(INDEXING, step, every_s=INDEX_EVERY_S)
