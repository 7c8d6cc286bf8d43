"""State keys of `metering`."""

from chaincode.api import keys
from chaincode.api.records import split_party


def period(organisation: str, slot_start_s: int) -> str:
    """`period/<organisation>/<start>`."""
    return keys.join("period", organisation, keys.number(slot_start_s))


def latest(organisation: str) -> str:
    """`latest/<organisation>`."""
    return keys.join("latest", organisation)


def traded(party_id: str, day: int) -> str:
    """`traded/<party>/<day>`, days since 1970."""
    return keys.join("traded", party_id, keys.number(day))


def of_homes(kind: str, organisation: str) -> tuple[str, str]:
    """Return the range of an organisation's keys `<kind>/<party>/<day>`."""
    stem = keys.join(kind, organisation)
    return stem + ".", stem + chr(ord(".") + 1)


def promised(party_id: str, day: int) -> str:
    """`promised/<party>/<day>`, days since 1970."""
    return keys.join("promised", party_id, keys.number(day))


def versions(organisation: str, slot_start_s: int) -> str:
    """`versions/<organisation>/<start>`."""
    return keys.join("versions", organisation, keys.number(slot_start_s))


def sums(organisation: str, slot_start_s: int, version: int) -> str:
    """`sums/<organisation>/<start>/<version>`."""
    return keys.join("sums", organisation, keys.number(slot_start_s), keys.number(version))


def missed_on(day: int) -> tuple[str, str]:
    """`missed/<day>`, days since 1970: the prefix of what all organisations have missed on it."""
    return "missed", keys.number(day)


def missed(day: int, organisation: str, slot_start_s: int) -> str:
    """`missed/<day>/<organisation>/<start of the period>`."""
    return keys.join(*missed_on(day), organisation, keys.number(slot_start_s))


def commitment(party_id: str, slot_start_s: int, quality: str) -> str:
    """`commitment/<organisation>/<start>/<name>/<quality>`."""
    organisation, name = split_party(party_id)
    return keys.join("commitment", organisation, keys.number(slot_start_s), name, quality)


def bill(party_id: str, slot_start_s: int) -> str:
    """`bill/<organisation>/<start>/<name>`, so that a period's bills are one range."""
    organisation, name = split_party(party_id)
    return keys.join("bill", organisation, keys.number(slot_start_s), name)
