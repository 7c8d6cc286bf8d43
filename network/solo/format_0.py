"""Converts the ledger state of release a6a5cb2 (format 0) to the current record types.

Members, homes, meters, money, bills and what was revoked are kept. Whatever was under way (sessions, orders,
proposals, witnesses) is left behind, and the money that it had locked is free again.
"""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, TypeVar

import msgspec

from chaincode.accounts import keys as account_keys
from chaincode.accounts.records import Account, Issuer, Supply
from chaincode.api import Int64Array, Position, Record
from chaincode.api.context import Scheduled
from chaincode.api.execution import put_timer
from chaincode.api.records import MalformedRecord, decode, encode, organisation_of
from chaincode.api.state import MemoryReader, Overlay
from chaincode.existence import keys as existence_keys
from chaincode.existence import records as existence
from chaincode.genesis import ISSUING_LIMIT_NANO, GenesisEntry
from chaincode.governance.records import ExistenceRules, MarketRules
from chaincode.metering import keys as metering_keys
from chaincode.metering import records as metering
from chaincode.registry import keys as registry_keys
from chaincode.registry import records as registry
from chaincode.transactive import records as transactive
from identity.existence.receipts import reading_digest
from network.application.admission import SeenTransaction
from network.state.restore import Row
from wattloom.errors import WattloomError

R = TypeVar("R", bound=Record)
Fields = dict[str, Any]
Converted = Iterator[tuple[str, Record]]

UNCHANGED: Final[Mapping[str, type[Record]]] = {
    "accounts:supply": Supply,
    "ledger:seen": SeenTransaction,
    "metering:latest": metering.Latest,
    "metering:period": metering.Period,
    "metering:traded": metering.Traded,
    "registry:client": registry.Client,
    "registry:former": registry.Organisation,
    "registry:former_authority": registry.FormerAuthority,
    "registry:home": registry.Home,
    "registry:home_meter": registry.Installation,
    "registry:manufacturer": registry.Manufacturer,
    "registry:organisation": registry.Organisation,
    "registry:party": registry.Binding,
    "registry:revocation": registry.Revocation,
    "transactive:bill": transactive.Bill,
    "transactive:pairs": transactive.Pairs,
    "transactive:prices": transactive.Prices,
    "transactive:progress": transactive.Progress,
    "transactive:residual": transactive.Residual,
    "transactive:roster": transactive.Roster,
    "transactive:seat": transactive.Seat,
}
"""The kinds of rows (`contract:key prefix`) that need no conversion, with their record types."""

PARAMETERS: Final[Mapping[str, type[Record]]] = {
    "parameters/existence": ExistenceRules,
    "parameters/market": MarketRules,
}

PUBLIC_SALT: Final = "00" * 16
"""The fixed salt for the digests of migrated bills; format 0 had the readings on the ledger anyway."""


class NotCarried(WattloomError):
    """The old state cannot be carried over whole."""

    exit_code = 1


class Conversion:
    """Converts a format 0 state as of `now_s`; `origin` is the hash of the old genesis.

    Attributes
    ----------
    kept, left : how many rows of each kind are carried over, and how many are not
    unlocked_nano : money that open orders and sessions had locked

    Raises
    ------
    NotCarried : a row does not fit today's rules, or the accounts do not hold all money
    """

    def __init__(self, rows: Iterable[Row], *, origin: bytes, now_s: int) -> None:
        self._old = {(contract, key): msgspec.json.decode(value) for contract, key, value in rows}
        self._origin = origin
        self._now_s = now_s
        self._new = Overlay(MemoryReader())
        self._held_nano: dict[str, int] = defaultdict(int)
        self.kept = Counter[str]()
        self.left = Counter[str]()
        self.unlocked_nano = 0
        for (contract, key), fields in self._old.items():
            self._carry(contract, key, fields)
        self._write_issuers()

    @property
    def entries(self) -> list[GenesisEntry]:
        """The new state."""
        return [
            GenesisEntry(contract=contract, key=key, value=value)
            for contract, changes in sorted(self._new.changes.items())
            for key, value in sorted(changes.items())
            if value is not None
        ]

    @property
    def total_nano(self) -> int:
        """All money in accounts."""
        return sum(self._held_nano.values())

    def _carry(self, contract: str, key: str, old: Fields) -> None:
        kind = f"{contract}:{key.partition('/')[0]}"
        try:
            converted = [] if self._is_under_way(contract, key) else list(self._convert(kind, key, old))
        except (MalformedRecord, KeyError) as error:
            raise NotCarried(f"{contract}:{key} does not fit today's rules: {error}") from error
        for new_key, record in converted:
            self._new.put(contract, new_key, encode(record))
        (self.kept if converted else self.left)[kind] += 1

    def _is_under_way(self, contract: str, key: str) -> bool:
        if contract != "transactive":
            return False
        return bool(self._old[contract, f"progress/{key.split('/')[1]}"]["phase"] != "settled")

    def _convert(self, kind: str, key: str, old: Fields) -> Converted:
        match kind:
            case _ if kind in UNCHANGED:
                yield key, _read(UNCHANGED[kind], old)
            case "accounts:account":
                yield key, self._account(_read(Account, old))
            case "governance:parameters" if key in PARAMETERS:
                yield key, _read(PARAMETERS[key], old)
            case "metering:bill":
                yield key, self._bill(old)
            case "transactive:session":
                yield key, _read(transactive.Session, old, numbers=0)  # it counts against no limit any more
            case "transactive:trade":
                fields = {"status" if name == "standing" else name: value for name, value in old.items()}
                yield key, _read(transactive.Trade, fields)
            case _ if kind.startswith("registry:"):
                yield from self._registry(kind, key, old)
            case _ if kind.startswith("existence:"):
                yield from self._existence(kind, old)

    def _registry(self, kind: str, key: str, old: Fields) -> Converted:
        match kind:
            case "registry:meter":  # no transaction of the new chain has registered it
                registration = hashlib.sha256(self._origin + key.encode()).hexdigest()
                yield key, _read(registry.Meter, old, registration=registration)
            case "registry:meter_certificate":
                new_key = registry_keys.meter_certificate(self._owner(old), old["lfdi"])
                yield new_key, _read(registry.MeterCertificate, old)
            case "registry:announced":
                new_key = registry_keys.announced(self._owner(old), old["client_id"])
                yield new_key, _read(registry.MeterCertificate, old)
            case "registry:installed":
                yield key, _read(registry.Installation, old)
                since = registry.MeasuresSince(since_s=self._now_s)
                yield registry_keys.measures_since(old["party_id"]), since
            case "registry:former_home":
                yield key, registry.FormerHome(home=_read(registry.Home, old), until_s=self._now_s)

    def _existence(self, kind: str, old: Fields) -> Converted:
        match kind:
            case "existence:revoked":
                new_key = existence_keys.revoked(self._owner(old), old["lfdi"])
                yield new_key, _read(existence.RevokedMeter, old)
            case "existence:newest":  # epochs count on, because meters and witnesses remember their numbers
                last = self._old["existence", existence_keys.epoch(old["number"])]
                names = ("number", "depth", "to_draw", "needed", "trees_per_meter", "limit")
                times = ("requests_until_s", "answers_until_s", "starts_at_s", "ends_at_s")
                ended = {name: last[name] for name in names} | dict.fromkeys(times, self._now_s - 1)
                yield existence_keys.NEWEST, _read(existence.Newest, old)
                yield existence_keys.epoch(old["number"]), _read(existence.Epoch, ended, grace_s=0)

    def _owner(self, of_meter: Fields) -> str:
        return str(self._old["registry", registry_keys.meter(of_meter["lfdi"])]["organisation"])

    def _account(self, old: Account) -> Account:
        self._held_nano[organisation_of(old.party_id)] += old.total_nano
        self.unlocked_nano += old.locked_nano
        return Account(party_id=old.party_id, free_nano=old.total_nano)

    def _bill(self, old: Fields) -> metering.HomeBill:
        """Return a bill with its amount and what was paid; the ledger moves the rest when it is due."""
        party_id, start_s = old["party_id"], old["slot_start_s"]
        period_key = metering_keys.period(organisation_of(party_id), start_s)
        period = _read(metering.Period, self._old["metering", period_key])
        bill = metering.HomeBill(
            party_id=party_id,
            utility=old["utility"],
            slot_start_s=start_s,
            end_s=period.end_s,
            version=old["version"],
            sums=0,
            quality=metering.Quality.MEASURED if old["quality"] == "measured" else metering.Quality.STATED,
            digest=reading_digest(Int64Array.unpack(old["metered_wh"]), PUBLIC_SALT),
            official_digest=None,
            amount_nano=old["amount_nano"],
            paid_nano=old["paid_nano"],
            scheduled=old["amount_nano"] != old["paid_nano"],
        )
        if bill.scheduled:
            arguments = encode(metering.HomePeriod(party_id=party_id, slot_start_s=start_s))
            due = Scheduled(at_s=period.pays_s, function="metering:reconcile", arguments=arguments)
            put_timer(self._new, due, position=Position(height=0, index=0), number=self.kept["metering:bill"])
        return bill

    def _write_issuers(self) -> None:
        """Make each organisation the issuer of its own parties' money, as format 0 had no issuers."""
        supply_nano = self._old.get(("accounts", account_keys.SUPPLY), {}).get("total_nano", 0)
        if self.total_nano != supply_nano:
            raise NotCarried(
                f"the accounts hold {self.total_nano} of {supply_nano} nano, because an auction is half "
                "settled: serve the ledger with release a6a5cb2 for a minute, stop it, and try again"
            )
        members = (
            old["organisation"] for (_, key), old in self._old.items() if key.startswith("organisation/")
        )
        for name in {*members, *self._held_nano}:
            held_nano = self._held_nano[name]
            limit_nano = max(ISSUING_LIMIT_NANO, held_nano)
            issuer = Issuer(organisation=name, limit_nano=limit_nano, liable_nano=held_nano)
            self._new.put("accounts", account_keys.issuer(name), encode(issuer))


def _read(kind: type[R], old: Fields, **added: object) -> R:
    """Decode and validate old fields as a current record type. May raise `MalformedRecord`."""
    return decode(encode(old | added), kind)
