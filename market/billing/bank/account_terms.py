"""`accounts.json`: which homes share an account, and whether credits are set off across invoices."""

from pathlib import Path
from typing import Final

from msgspec import field
from msgspec.structs import replace

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from market import inventory
from market.billing.bills.key import BillingError, damaged_file
from market.billing.invoicing.numbering import last_number, state_format

ACCOUNTS: Final = "accounts.json"


class AccountTerms(Record, frozen=True, kw_only=True):
    """The terms of a folder's accounts.

    Fields
    ------
    set_off_until : the highest invoice number that takes part in set-offs between cases; None for no limit
    joined : the name of the shared account, by tenancy; see `tenancy_name`
    """

    set_off_until: int | None = 0
    joined: dict[str, str] = field(default_factory=dict)

    def account_of(self, tenancy: str) -> str:
        """Return the name of a tenancy's account."""
        return self.joined.get(tenancy, tenancy)

    def homes_of(self, account: str) -> set[str]:
        """Return the homes of an account."""
        return {home_of(account), *(home_of(each) for each, name in self.joined.items() if name == account)}

    def homes_with(self, home: str) -> set[str]:
        """Return a home, and all homes that share an account with any of its tenants."""
        return self._neighbours({home})

    def with_related(self, homes: set[str]) -> set[str]:
        """Return some homes, and as many others as make the accounts of all of them complete."""
        while (more := self._neighbours(homes)) != homes:
            homes = more
        return homes

    def _neighbours(self, homes: set[str]) -> set[str]:
        accounts = {account for each, account in self.joined.items() if home_of(each) in homes}
        return homes | {home_of(each) for each, account in self.joined.items() if account in accounts}


def tenancy_name(home: str, turn: int) -> str:
    """Return a name for the `turn`-th customer of a home, since a later tenant may reuse the home's name."""
    return home if turn == 1 else f"{home}#{turn}"


def home_of(tenancy: str) -> str:
    """Return the home of a tenancy."""
    return tenancy.partition("#")[0]


def read_terms(folder: Path) -> AccountTerms:
    """Read the terms of a folder of invoices; raise `BillingError` if they are damaged."""
    try:
        return decode((folder / ACCOUNTS).read_bytes(), AccountTerms)
    except FileNotFoundError:
        inventory.require(folder / ACCOUNTS, BillingError)
        return AccountTerms()
    except (OSError, MalformedRecord) as error:
        raise damaged_file(folder / ACCOUNTS, error) from error


def write_terms(folder: Path, terms: AccountTerms) -> None:
    """Write the terms durably, if they have changed; the caller holds the folder's lock."""
    if terms != read_terms(folder):
        state_format(folder)
        inventory.write(folder / ACCOUNTS, encode(terms), mode=files.PRIVATE)


def follow_setting(folder: Path, *, set_off: bool) -> None:
    """Turn set-off across invoices on or off, under the lock; turning it off reopens no earlier invoice."""
    write_terms(folder, terms_under(folder, set_off=set_off))


def terms_under(folder: Path, *, set_off: bool, unwritten: int = 0) -> AccountTerms:
    """Preview the terms that `follow_setting` will store after `unwritten` more documents are issued."""
    terms = read_terms(folder)
    if set_off == (terms.set_off_until is None):
        return terms
    return replace(terms, set_off_until=None if set_off else last_number(folder) + unwritten)
