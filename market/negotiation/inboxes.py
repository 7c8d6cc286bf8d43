"""A backbone server's in-memory state: registered keys, and encrypted messages that wait to be read.

A server that stops loses both. Homes register again, and send again what was not answered.
"""

import asyncio
import time
from collections import Counter, deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from market.negotiation.errors import BadRegistration, InboxFull, NotRegistered, TooManyKeys
from market.negotiation.sealing import Registration
from wattloom.rpc.rates import RateLimiter

Clock = Callable[[], float]
SWEEP_EVERY_S: Final = 30


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits on calls, keys and messages of one backbone server.

    Attributes
    ----------
    per_second, burst : calls of one address: how many go on, and at once
    keys, keys_per_address : registered at a time
    messages : that wait for one key at a time
    messages_per_second : that arrive for one key in the long run
    keep_s : how long a message waits
    registration_s : how long a registration may last
    idle_calls : open calls, streams of inboxes among them; one more ends the oldest, which comes again
    """

    per_second: float = 50.0
    burst: int = 500
    keys: int = 10_000
    keys_per_address: int = 2_000
    messages: int = 16
    messages_per_second: float = 10.0
    keep_s: int = 600
    registration_s: int = 3_600
    idle_calls: int = 10_000


DEFAULT_LIMITS: Final = Limits()


@dataclass(slots=True)
class Inbox:
    """One key's registration and its messages (number, arrival time, bytes); `changed` wakes its readers."""

    registration: Registration
    address: str
    messages: deque[tuple[int, float, bytes]] = field(default_factory=deque)
    number: int = 0
    changed: asyncio.Event = field(default_factory=asyncio.Event)

    def tell(self) -> None:
        """Wake the inbox's readers."""
        self.changed.set()
        self.changed = asyncio.Event()

    def forget(self, until_number: int) -> None:
        """Delete messages that were read."""
        while self.messages and self.messages[0][0] <= until_number:
            self.messages.popleft()

    def drop_older(self, than: float) -> None:
        """Delete messages that nobody has read in time."""
        while self.messages and self.messages[0][1] < than:
            self.messages.popleft()


class Inboxes:
    """The inboxes of one server, indexed by the SHA-256 of their keys."""

    def __init__(self, limits: Limits, clock: Clock = time.time) -> None:
        self._limits = limits
        self._clock = clock
        self._by_place: dict[bytes, Inbox] = {}
        self._addresses: Counter[str] = Counter()
        self._swept_at = 0.0
        self._arrivals = RateLimiter(per_second=limits.messages_per_second, burst=4 * limits.messages)

    def register(self, registration: Registration, address: str) -> None:
        """Register a key or renew its registration. The caller must have verified its signature.

        Raises
        ------
        BadRegistration : it has expired, or would last too long
        TooManyKeys : the server, or this address, has as many keys as it may have
        """
        now = self._clock()
        if not now < registration.expires_at_s <= now + self._limits.registration_s:
            raise BadRegistration(
                f"a registration must expire within {self._limits.registration_s} seconds: compare clocks"
            )
        self._sweep(now)
        inbox = self._by_place.get(registration.place)
        if inbox is None:
            self._require_room(address)
            self._addresses[address] += 1
            self._by_place[registration.place] = Inbox(registration, address)
        elif registration.expires_at_s > inbox.registration.expires_at_s:  # ignore replays of old ones
            inbox.registration = registration
            inbox.tell()

    def find(self, place: bytes) -> Inbox:
        """Return the inbox at `place`, a key's SHA-256; raise `NotRegistered` if there is none."""
        inbox = self._by_place.get(place)
        if inbox is None or inbox.registration.expires_at_s <= self._clock():
            raise NotRegistered
        inbox.drop_older(self._clock() - self._limits.keep_s)
        return inbox

    async def wait(self, inbox: Inbox, changed: asyncio.Event) -> None:
        """Return once an inbox has changed; raise `NotRegistered` when its registration has expired."""
        with suppress(TimeoutError):
            async with asyncio.timeout(inbox.registration.expires_at_s - self._clock()):
                await changed.wait()
        if self.find(inbox.registration.place) is not inbox:
            raise NotRegistered

    def put(self, place: bytes, sealed: bytes) -> None:
        """Keep a message for its recipient. May raise `NotRegistered` or `InboxFull`."""
        inbox = self.find(place)
        if any(sealed == known for _, _, known in inbox.messages):
            return  # sent again
        if len(inbox.messages) >= self._limits.messages or self._arrivals.take(place.hex()):
            raise InboxFull
        inbox.number += 1
        inbox.messages.append((inbox.number, self._clock(), sealed))
        inbox.tell()

    def _require_room(self, address: str) -> None:
        if self._addresses[address] >= self._limits.keys_per_address:
            raise TooManyKeys(limit=self._limits.keys_per_address)
        if len(self._by_place) >= self._limits.keys:
            raise TooManyKeys(limit=self._limits.keys)

    def _sweep(self, now: float) -> None:
        """Forget lapsed keys and old messages, now and then."""
        if now < self._swept_at + SWEEP_EVERY_S:
            return
        self._swept_at = now
        for place, inbox in list(self._by_place.items()):
            inbox.drop_older(now - self._limits.keep_s)
            if inbox.registration.expires_at_s <= now:
                del self._by_place[place]
                self._addresses[inbox.address] -= 1
        self._addresses += Counter()  # drops the addresses whose count is zero
