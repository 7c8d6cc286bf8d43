"""Rate limits, such as on password attempts."""

import time
from collections import OrderedDict, deque
from ipaddress import IPv6Address, ip_address


class Throttle:
    """Allows `most` attempts per key within `within_s` seconds.

    Parameters
    ----------
    keys : how many it remembers; the oldest is forgotten first
    """

    def __init__(self, *, most: int, within_s: float, keys: int = 10_000) -> None:
        self._most = most
        self._within_s = within_s
        self._keys = keys
        self._attempts: OrderedDict[str, deque[float]] = OrderedDict()

    def allows(self, key: str) -> bool:
        """Count an attempt, and tell whether it is allowed."""
        now_s = time.monotonic()
        attempts = self._attempts.setdefault(key, deque(maxlen=self._most))
        self._attempts.move_to_end(key)
        if len(self._attempts) > self._keys:
            self._attempts.popitem(last=False)
        if len(attempts) == self._most and now_s - attempts[0] < self._within_s:
            return False
        attempts.append(now_s)
        return True

    def forget(self, key: str) -> None:
        """Reset a key's count."""
        self._attempts.pop(key, None)


def network_of(address: str) -> str:
    """Return the subscriber's network of an address: with IPv6, its /64 prefix. Source: RFC 6177."""
    try:
        found = ip_address(address)
    except ValueError:
        return address
    is_own = isinstance(found, IPv6Address) and found.ipv4_mapped is None
    return f"{int(found) >> 64:x}::/64" if is_own else address
