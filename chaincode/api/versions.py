"""What each version of the rules changed in Wattloom's own contracts.

Released rules never change, because their blocks must verify for ever. A contract is written once for all
versions. Each change of behaviour has a constant here, whose value is the version that introduced it, and
code compares with that constant: `if ctx.rules_version >= GAINS_CAPPED`. A function or field that came later
is marked with `since` where it is defined.
"""

from collections.abc import Iterator
from functools import cache
from typing import Final

from msgspec import UNSET, Meta, Struct, inspect

NEWEST_RULES: Final = 10
"""The rules version of a new ledger. Rules 1 are those of release 861bf0a."""

# Rules 2 (release 0.2.0)

BOOK_RESULTS_ANNOUNCED: Final = 2
"""The homes' results of a settled order book or a closed request are emitted as events."""

BOOK_FEES_RECORDED: Final = 2
"""What a home owes for an order book states the grid fee that it includes."""

SLOT_RATES_FIXED: Final = 2
"""A slot keeps a copy of its rates from its first use on, so that it does not need the day's tariff."""

NEGATIVE_PRICES_ALLOWED: Final = 2
"""Tariffs may follow spot prices: a price may be negative, and feed-in may earn more than a draw costs."""

OLD_RECORDS_DROPPED: Final = 2
"""Old trading days, tariffs, sessions and archived periods are dropped from the state."""

TRADES_BILLED_BY_METER: Final = 2
"""A bill covers all metered energy, and deducts what the home's trades have already paid to its utility."""

BILLS_PAID_IN_BATCHES: Final = 2
"""One timer pays the bills of several homes, in place of one timer for each home."""

BILLS_NAME_THEIR_SOURCES: Final = 2
"""A bill names the transaction that stated it, and the days on which the home traded."""

MEASURED_READINGS_WITHDRAWABLE: Final = 2
"""A meter agent can withdraw the hash of a reading, so that an estimate may replace its bill."""

TARIFFS_SEALED: Final = 2
"""A period can state the hash of the tariff by which it is billed."""

COMMUNITY_PRICE_BILLED: Final = 2
"""A period can bill shared energy at the price that its trading session has found."""

MOVES_REVERSIBLE: Final = 2
"""The record of a home that has moved out keeps its certificate's ID, so that the move can be undone."""

GRID_SERVICES_OFFERED: Final = 2
"""The contract `services` exists, in which grid operators pay homes for a lower load."""

# Rules 3 (releases 0.3.0 and 0.4.0)

EACH_CONTRACT_RUNS_A_TIMER: Final = 3
"""Each contract's first due timer runs in a block, even if other timers have used up the block's budget."""

DUES_RESERVED: Final = 3
"""A home cannot give away money that is reserved for its unpaid bills or for a payment by the bank."""

DEBTS_ITEMISED: Final = 3
"""Debts between utilities are recorded by day and cause, so that they have monthly statements."""

GUESTS_BILLED_BY_OWN_UTILITY: Final = 3
"""A home that trades in another utility's market pays the grid fee only with its own utility's bill."""

MARKET_NAMES_RESERVED: Final = 3
"""Only a utility of a member organisation may create the market that has this organisation's name."""

REQUESTS_CLOSE_IN_TURN: Final = 3
"""A home has a limited number of timers that close its requests. Further requests wait in a queue."""

AGREEMENTS_EXPIRE_IN_BATCHES: Final = 3
"""A party's escrow agreements that expire together share one timer, so they cannot delay other parties."""

MISSED_DELIVERIES_SETTLED: Final = 3
"""Utilities settle between them the traded energy that one utility's homes did not deliver or draw."""

GAINS_CAPPED: Final = 3
"""A period can cap what a home gains from its trades, so that two homes cannot turn credit into cash."""

EARNINGS_AWAIT_MEASURED_BILL: Final = 3
"""Where gains are capped, earnings and refunds are held while a bill by a measured reading can still come."""

UNPAID_BILLS_RETRIED: Final = 3
"""A timer tries each day to pay the rest of a bill that the home's account did not cover."""

PERIODS_OPENED_LATE: Final = 3
"""A utility can open a period after its slots have passed, with a later deadline for readings and bills."""

SIGNED_READINGS_WITHDRAWABLE: Final = 3
"""A registrar can withdraw a reading that a meter has signed, and a meter agent can restore it."""

OFFICIAL_SPLITS_BILLED: Final = 3
"""A utility can bill a period by the grid operator's official split of the shared energy."""

SERVICES_COUNT_ALL_HOMES: Final = 3
"""In a programme opened under these rules, a home may promise up to the whole power that an event wants, and
a proof counts all homes that have a baseline and allows for the weather.
"""

MASKING_KEYS_CHECKED: Final = 3
"""A masked session refuses a public key of low order, because its masks would hide nothing."""

MASKING_IN_CIRCLES: Final = 3
"""The agents of a masked session can be divided into circles, each of which masks its own sum."""

WITHDRAWALS_PAID_FROM_OWN_MONEY: Final = 3
"""Where gains are capped, a home that withdraws from a session compensates others only from its own money.
It forfeits the rest to its utility.
"""

# Rules 4 (release 0.5.0)

JOINT_COMMUNITIES: Final = 4
"""Utilities can sign a charter, under which their homes plan and share energy as one community."""

OFFER_KEYS: Final = 4
"""A purse can publish an offer of energy together with a key under which buyers negotiate with it."""

LOG_HEADS: Final = 4
"""An organisation can record the head of its change log in `registry`."""

CAS_REPLACEABLE: Final = 4
"""The other members can replace an organisation's CA without the old key, which ends all its certificates.
A home can remove an agent that a registrar has revoked from its list of agents.
"""

MARKET_CAS_LIMITED: Final = 4
"""A market's issuing CA certifies no administrator, and its clients manage only the market's own parties."""

# Rules 5 (release 0.6.0)

PLUGINS_GUARDED: Final = 5
"""A plug-in's calls have a budget, its sets have a fixed order, and what it writes is checked.
It can hold deposits, and a timer that fails through its mistake is kept for a later attempt.
"""

VOTING_POWER_DOUBLED: Final = 5
"""Each validator has a voting power of 2, so that fewer than a third of them cannot set the block time."""

ORDINARY_METER_CHAINS: Final = 5
"""Manufacturers' certificates may follow the usual X.509 profiles, including that of IEEE 2030.5."""

MANUFACTURERS_REMOVABLE: Final = 5
"""The members can vote a manufacturer out."""

CA_APPROVALS_BY_CERTIFICATE: Final = 5
"""Unexpired approvals of the same new CA add up, even if their requests expire at different times."""

ABANDONED_CHARTERS_IGNORED: Final = 5
"""A charter that its members left before it began does not replace the charter in force."""

PLANNED_DAYS_KEEP_CHARTER: Final = 5
"""A new charter cannot begin on a day that a member's current charter has already planned."""

REMOVED_MEMBERS_LEAVE_CHARTERS: Final = 5
"""An organisation that was voted out leaves its joint community."""

SHARED_ENERGY_ITEMISED: Final = 5
"""Debts for shared energy are recorded by delivery day, and a correction has energy and compensation."""

# Rules 6 (release 0.7.0)

PEER_TO_PEER_PERIODS: Final = 6
"""A period's key may give no home a part. Nothing is shared then, but trades still pay the grid fee."""

PLUGINS_ISOLATED: Final = 6
"""A plug-in sees UTC, and nothing in its modules lasts from one call to the next. A node does not decode its
arguments before their block, because the gateway's trial has done so.
"""

PLUGINS_SHARE_BLOCKS: Final = 6
"""The calls of plug-ins in one block have a common limit on steps and bytes, and so have their timers."""

PLUGIN_TIMERS_LIMITED: Final = 6
"""A plug-in has a limited number of pending timers, and a timer cannot repeat for ever without a pause."""

UNREADABLE_TIMERS_SUSPENDED: Final = 6
"""A timer that its plug-in's present version cannot read is suspended instead of deleted."""

PLUGIN_RIGHTS_DECLARED: Final = 6
"""A new version of a plug-in may use only the contracts that it declares, and that the vote has shown."""

ALL_KEYS_LISTED: Final = 6
"""A plug-in's range without a prefix includes the keys that do not begin with a printable ASCII character."""

SHARED_METER_ROOTS: Final = 6
"""A manufacturer can be trusted by an intermediate CA, and its certificates may have the serial number 0.

Test and service certificates of IEEE 2030.5 cannot enrol as new meters.
"""

PRIVATE_DATA: Final = 6
"""An argument can have private fields, and an organisation can declare the nodes that hold their values."""

# Rules 7 (release 0.8.0)

BUILT_IN_CALLS_UNCAPPED: Final = 7
"""Only a plug-in's call is limited to 1,000 events and 1,000 timers. Built-in contracts limit their input."""

BUILT_IN_TIMERS_KEPT: Final = 7
"""A built-in timer that fails is suspended, and those that earlier rules have deleted are scheduled again.

A book that settles after its bills pays for no energy twice, and a grid event's proof waits for its gate.
"""

STORED_VALUES_KEPT: Final = 7
"""A private value that is sent again survives the erasure of the earlier one, and a duration is refused as
the time of an erasure. A contract can erase the values that it has overwritten.
"""

PLUGIN_RESULTS_CHECKED: Final = 7
"""A new version of a plug-in must return what it declares, and cannot store a new private value as erased."""

PLUGIN_RISKS_ACCEPTED: Final = 7
"""The commands declare a new plug-in that a trial cannot guard only if the operator accepts it by name."""

NEIGHBOURS_STAND_IN: Final = 7
"""A peer-to-peer period can let homes cover each other's missed trades, and compensate the partners."""

ORDER_BATCHES: Final = 7
"""A utility can send the orders of homes whose agents have delegated that to it, many in one transaction."""

# Rules 8 (releases 0.9.0 and 0.10.0)

POOLS_AT_USUAL_PRICE: Final = 8
"""A period's pools can charge at the usual price, so that a price concerns only those who agreed on it."""

SUMS_WITHIN_TRADES: Final = 8
"""A utility's sums affect other utilities only within its net trades with them, and a miss counts once."""

NAMED_PARAMETERS_ONLY: Final = 8
"""A proposal of `set_parameters` changes only the fields that it names. The others keep their values."""

EXPIRED_CAS_RENEWABLE: Final = 8
"""Once an organisation's CA has expired, a new root certificate of the same key can certify clients."""

ACCOUNTS_READ_TOGETHER: Final = 8
"""The query `accounts:find_accounts` shows many accounts at once."""

OPEN_PERIODS_STAY_BILLABLE: Final = 8
"""A vote that lowers the highest price does not stop the bills of a period that is open already."""

IDS_NOT_REUSED: Final = 8
"""An order, request or offer is refused if its book has its ID, as it may after a move to a new chain."""

UNDO_COMPRESSED: Final = 8
"""A node compresses the old values that it keeps of recent heights. Earlier releases cannot read them."""

STALLED_PRICES_STEP_FURTHER: Final = 8
"""In a masked session, a congestion price takes longer steps while the homes' flow does not respond to it."""

PLANS_ALONE_ANNOUNCED: Final = 8
"""Under the peak rule, the event `planned_alone` has the sum of the flows that the homes would plan alone."""

# Rules 9 (release 0.11.0)

HASHES_SALTED: Final = 9
"""Results and the leaves of the state are hashed with salts, so that a home cannot test guesses at them."""

ARCHIVES_SALTED: Final = 9
"""An archive's tree can have a salt beside each row, so that its proofs confirm no guess at another row."""

HOMES_READ_OWN_SUMS: Final = 9
"""`read_sums` shows a home only the version that its bill names, so that it cannot subtract two versions."""

OLDER_SUMS_COPIED: Final = 9
"""`state_sums` can store copies of older sums, which only bills use, and which change no debt or match."""

UNBILLED_PERIODS_REOPEN: Final = 9
"""A period that has closed without any bill, as in a long stop of its utility, can be opened again."""

STANDBY_BATCHES: Final = 9
"""A utility's batch of bids can stand by, and enters its book only if that has a seller at the gate."""

SERVERS_PUBLISHED: Final = 9
"""A utility registers its market's hold node, and publishes its backbone server and identity service."""

EARLY_EPOCHS: Final = 9
"""A ledger that has never had keys for receipts can open an epoch that begins within ten minutes."""

# Rules 10

MEMBERS_LEAVE_IN_ORDER: Final = 10
"""A member names its last day. Its removal ends its observers and writes a final statement of its debts."""

TERMS_FOLLOW_MEMBERS: Final = 10
"""An admission or a removal lets the next term of hold nodes begin early, so more than two terms can run."""

DEBT_INVOICES_BOOKED: Final = 10
"""A creditor books the payment of one month's new lines, whatever else the organisations owe each other."""

CURRENCIES_STATED: Final = 10
"""A utility states its currency. Parties of two organisations with different ones cannot trade or pay."""

VOTING_KEYS: Final = 10
"""A key with the role `consortium-voter` can propose, vote and withdraw, and nothing else."""

UPGRADES_BY_DATE: Final = 10
"""An upgrade can begin at a time instead of a height."""

VOTES_REHEARSED: Final = 10
"""Queries show what a proposal or a vote would do, before anybody signs it."""

# Marks for the fields of records

_SINCE: Final = "since_rules"
_NEGATIVE_SINCE: Final = "negative_since_rules"


def since(version: int) -> Meta:
    """Mark a field that came with later rules: `note: Annotated[str | UnsetType, since(3)] = UNSET`.

    Unset, it is left out of the record's bytes. Under earlier rules an argument that sets it is refused.
    """
    return Meta(extra={_SINCE: version}, extra_json_schema={_SINCE: version})


def negative_since(version: int) -> Meta:
    """Mark a number that may be negative only from rules `version` on; earlier rules refuse that."""
    return Meta(extra={_NEGATIVE_SINCE: version}, extra_json_schema={_NEGATIVE_SINCE: version})


def fields_after(value: object, version: int) -> Iterator[tuple[str, int]]:
    """Yield name and version of each field set in `value`, at any depth, that is newer than `version`."""
    waiting = [value]
    while waiting:
        part = waiting.pop()
        if isinstance(part, Struct):
            for name, added, signed in _fields(type(part)):
                field = getattr(part, name)
                if added > version and field is not UNSET:
                    yield name, added
                elif signed > version and isinstance(field, int) and field < 0:
                    yield f"a negative {name}", signed
                else:
                    waiting.append(field)
        elif isinstance(part, list | tuple | dict):
            waiting += part.values() if isinstance(part, dict) else part


def added_in(field: inspect.Field) -> int:
    """Return the version of the rules that added a field."""
    return _mark(field.type, _SINCE)


@cache
def _fields(kind: type[Struct]) -> list[tuple[str, int, int]]:
    """Return each field's name, the version that added it, and the version that allowed negative values."""
    found = inspect.type_info(kind)
    fields = found.fields if isinstance(found, inspect.StructType) else ()
    return [(each.name, added_in(each), _mark(each.type, _NEGATIVE_SINCE)) for each in fields]


def _mark(kind: inspect.Type, name: str) -> int:
    """Return the version that a type is marked with, also as a member of a union; 1 without a mark."""
    kinds = (kind, *getattr(kind, "types", ()))
    return max(int((getattr(each, "extra", None) or {}).get(name, 1)) for each in kinds)
