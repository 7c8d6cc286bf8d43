"""What a home, its agent or a meter may read at a gateway, unless the ledger is public.

The tables list what is allowed, and everything else is withheld. Of a plug-in, a home gets only the events
that name it as one of their `_Parties`.
"""

import re
from collections.abc import Mapping
from typing import Final

import msgspec

from chaincode.api.keys import SEPARATOR
from chaincode.api.records import encode, split_party
from chaincode.api.state import LEDGER, Overlay, Reader, State
from chaincode.installed import CONTRACTS
from chaincode.metering.kept import version_for_home
from chaincode.metering.records import BilledTogether
from chaincode.registry.records import Client
from network.application.salts import is_home
from network.wire import cometbft_pb2, ledger_pb2
from network.wire import gateway_pb2 as wire

BUILT_IN: Final = frozenset({LEDGER, *CONTRACTS})

PUBLIC_CONTRACTS: Final = frozenset({"governance"})

PUBLIC_RECORDS: Final[Mapping[str, tuple[str, ...]]] = {
    "auction": ("market", "tariff", "rates"),
    "escrow": ("term", "series", "hold_node", "hold_root", "offer", "offer_key"),
    "existence": ("epoch", "tally", "tree"),
    "metering": ("period", "gain_cap", "archive", "charter"),
    "registry": ("organisation", "manufacturer"),
    "services": ("programme", "event"),
    "transactive": ("session", "progress", "roster", "masking", "circling", "circle"),
}
"""The first part of the keys that every home may prove, by contract.

A session's `prices` are not public, because without masks they hold what each home's decision costs.
"""

OWN_RECORDS: Final[Mapping[str, tuple[str, ...]]] = {
    "accounts": ("account/{party}", "payment/{party}/*", "due/{party}/*"),
    "auction": ("connection/*/{party}", "exposure/*/*/{party}"),
    "metering": (
        "bill/{organisation}/*/{name}",
        "commitment/{organisation}/*/{name}/*",
        "split_bill/{organisation}/*/{name}",
        "traded/{party}/*",
    ),
    "registry": ("home/{organisation}/{name}", "party/{party}", "agent/{party}/*", "client/{client}"),
    "services": ("member/{organisation}/*/{name}", "promise/{organisation}/*/*/{name}", "earned/{party}/*"),
    "transactive": ("seat/*/{party}", "circle_seat/*/{party}", "trade/*/{party}", "bill/*/{party}"),
}
"""The keys of a home's own records, by contract; a star stands for any one part."""

SUMS_KEY: Final = re.compile(
    r"metering:sums/(?P<organisation>[^/]+)/(?P<start_s>[0-9]{10})/(?P<version>[0-9]{10})"
)

PUBLIC_EVENTS: Final[Mapping[str, tuple[str, ...]]] = {
    "auction": (
        *("market_opened", "tariff_set", "batch_placed", "book_cleared", "book_settled", "order_displaced"),
        *("energy_requested", "offers_counted", "offer_displaced", "request_closed"),
    ),
    "escrow": (
        *("hold_node_registered", "holds_recorded", "term_opened", "term_forgotten", "series_opened"),
        *("energy_offered", "offer_withdrawn"),
    ),
    "existence": (
        *("epoch_opened", "witnesses_drawn", "signers_chosen", "epoch_forgotten", "meter_revoked"),
        *("trees_requested", "tree_published", "received"),
    ),
    "metering": ("period_opened", "period_changed", "period_cancelled", "summed", "split_stated", "archived"),
    "services": (
        *("programme_opened", "programme_closed", "announced", "firm", "called", "cancelled", "voided"),
    ),
    "transactive": (
        *("opened", "started", "circles_stepped", "duals_updated", "round_late", "round_discarded"),
        *("proposal", "planned", "settled", "void"),
    ),
}
"""The events that every home gets, by contract."""

OWN_EVENTS: Final[Mapping[str, tuple[str, ...]]] = {
    "accounts": ("minted", "burned", "credit_limit_set", "transferred"),
    "auction": ("connected",),
    "escrow": (
        *("purses_ordered", "order_signed", "order_cancelled", "withdrawn", "reclaimed"),
        *("agreement_deployed", "agreement_paid", "agreement_confirmed", "agreement_expired"),
    ),
    "metering": ("billed", "reconciled", "split_billed"),
    "registry": (
        *("home_registered", "home_changed", "home_closed", "home_returned", "client_replaced"),
        *("agent_authorised", "meter_installed", "meter_removed"),
    ),
    "services": ("opted_in", "opted_out", "promised"),
}
"""The events that a home gets if it is one of their `_Parties`, by contract."""

WITHHELD_QUERIES: Final = frozenset(
    {
        "ledger:history",
        "auction:read_batch",
        "metering:read_match",
        "metering:read_missed",
        "metering:read_split",
    }
)
"""The queries whose own check of roles would show a home its neighbours' records.

A batch names no homes, but a home's orders have about the same place in every batch. A match, the missed
trades and an official split follow the newest sums, so they would show what a late meter has changed.
"""


class _Parties(msgspec.Struct, frozen=True):
    """The fields by which an event names those whom it concerns."""

    party_id: str | None = None
    payer: str | None = None
    payee: str | None = None


def may_ask(client: Client, function: str) -> bool:
    """Tell whether any client may run a query, which then checks its role as usual."""
    return not (function in WITHHELD_QUERIES and is_home(client))


def may_prove(home: Client, contract: str, key: str) -> bool:
    """Tell whether a key is public or the home's own. The answer does not depend on whether it exists."""
    parts = key.split(SEPARATOR)
    if contract in PUBLIC_CONTRACTS or parts[0] in PUBLIC_RECORDS.get(contract, ()):
        return True
    organisation, name = split_party(home.party_id)
    names = {"party": home.party_id, "organisation": organisation, "name": name, "client": home.client_id}
    for pattern in OWN_RECORDS.get(contract, ()):
        allowed = pattern.format_map(names).split(SEPARATOR)
        if len(allowed) == len(parts) and all(
            one in ("*", part) for one, part in zip(allowed, parts, strict=True)
        ):
            return True
    return False


def is_own_sums(home: Client, contract: str, key: str, committed: Reader) -> bool:
    """Tell whether a key is that of the one version of a period's sums that a home may read."""
    found = SUMS_KEY.fullmatch(f"{contract}:{key}")
    if found is None:
        return False
    state = State(Overlay(committed), contract, read_only=True)
    own = version_for_home(state, home.party_id, found["organisation"], int(found["start_s"]))
    return int(found["version"]) == own


def may_see(home: Client, event: ledger_pb2.Event) -> bool:
    """Tell whether an event is public or the home's own."""
    if event.contract in PUBLIC_CONTRACTS or event.name in PUBLIC_EVENTS.get(event.contract, ()):
        return True
    if event.contract in BUILT_IN and event.name not in OWN_EVENTS.get(event.contract, ()):
        return False
    if home.party_id.encode() not in event.payload:  # saves decoding each neighbour's bill for each stream
        return False
    try:
        parties = msgspec.json.decode(event.payload, type=_Parties)
    except msgspec.ValidationError:  # a plug-in may use these names for something else
        return False
    return home.party_id in msgspec.structs.astuple(parties)


def hide_bills_total(committed: wire.Committed, record: ledger_pb2.BlockRecord) -> None:
    """Put zeros into the result of a transaction that has billed homes, because each bill names its ID."""
    events = (each for each in record.events if each.tx_id == committed.tx_id)
    if any(each.contract == "metering" and each.name in ("billed", "split_billed") for each in events):
        committed.data = encode(BilledTogether(homes=0, amount_nano=0))


def header_only(record: ledger_pb2.BlockRecord) -> wire.BlocksResponse:
    """Return a block's header, which has its time, and its commit; no transactions and no results."""
    header = cometbft_pb2.Block.FromString(record.block).header
    return wire.BlocksResponse(
        block=cometbft_pb2.Block(header=header).SerializeToString(), commit=record.commit
    )
