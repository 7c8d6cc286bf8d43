"""Store the checks that have passed in the last invoice run. Without this file, a run makes all of them."""

from typing import Final

import msgspec

from identity import files
from market.billing.invoicing.numbering import Gap
from market.billing.invoicing.unchanged import PassedChecks
from market.storage.folder import Town
from wattloom.release import release

PASSED_CHECKS: Final = "run/passed-invoice-checks.json"


def load_passed_checks(town: Town, gap: Gap) -> PassedChecks:
    """Return the last run's checks. None of them counts after a restore, or under another release."""
    try:
        earlier = msgspec.json.decode((town.path / PASSED_CHECKS).read_bytes(), type=set[str])
    except (OSError, msgspec.DecodeError):
        earlier = set()
    return PassedChecks(earlier, basis=(release(), gap))


def save_passed_checks(town: Town, checks: PassedChecks) -> None:
    """Replace the stored checks; the caller holds the lock `writing`."""
    file = town.path / PASSED_CHECKS
    files.make_folder(file.parent)
    files.replace(file, msgspec.json.encode(checks.passed), mode=files.PRIVATE)
