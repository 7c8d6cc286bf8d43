"""The permissions of staff accounts, and the permission that each page of the console and the API needs.

To add a staff page, add a line to `NEEDED`. A page that is missing there needs all permissions, and fails
`test_permissions.py`. Templates ask `may_open(endpoint)` before they show a link or a form.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from market.storage.portal_settings import Permission as Permission


class Need(NamedTuple):
    """What a page asks of an account: one of some permissions, or all of them."""

    permissions: tuple[Permission, ...]
    needs_all: bool = False

    def is_met_by(self, held: Collection[Permission]) -> bool:
        """Tell whether the permissions `held` are enough."""
        return (all if self.needs_all else any)(each in held for each in self.permissions)


def one_of(*permissions: Permission) -> Need:
    """Return the need for at least one of the permissions."""
    return Need(permissions)


ALL_PERMISSIONS: Final = tuple(Permission)

ALL_RIGHTS: Final = Need(ALL_PERMISSIONS, needs_all=True)
NO_PERMISSION: Final = Need((), needs_all=True)
"""For pages that all staff and auditors may read."""

CUSTOMERS: Final = one_of(Permission.CUSTOMERS)
READINGS: Final = one_of(Permission.READINGS)
BILLING: Final = one_of(Permission.BILLING)
PAYMENTS: Final = one_of(Permission.PAYMENTS)
PRICES: Final = one_of(Permission.PRICES)
GRID: Final = one_of(Permission.GRID)
ADMINISTRATION: Final = one_of(Permission.ADMINISTRATION)
BOOKKEEPING: Final = one_of(Permission.BILLING, Permission.PAYMENTS)
CUSTOMER_DATA: Final = one_of(Permission.CUSTOMERS, Permission.BILLING, Permission.PAYMENTS)
"""For reading customers' names, addresses, bank accounts and invoices."""

NEEDED: Final[dict[str, Need]] = {
    "api.billing.list_invoices": BILLING,
    "api.billing.read_bookkeeping": BOOKKEEPING,
    "api.billing.read_bookkeeping_table": BOOKKEEPING,
    "api.billing.read_invoice_pdf": CUSTOMER_DATA,
    "api.customers": CUSTOMERS,
    "api.customers.list_customers": CUSTOMER_DATA,
    "api.customers.read_customer": CUSTOMER_DATA,
    "api.meter_files": READINGS,
    "console": NO_PERMISSION,
    "console.charters.leave": PRICES,
    "console.charters.propose": PRICES,
    "console.charters.sign": PRICES,
    "console.grid.announce": GRID,
    "console.grid.call": GRID,
    "console.grid.cancel": GRID,
    "console.grid.limit": GRID,
    "console.utilities.book": PAYMENTS,
    "console.utilities.invoice": PAYMENTS,
    "console.voting": ADMINISTRATION,
    "homes": NO_PERMISSION,
    "office.accounts": CUSTOMER_DATA,
    "office.accounts.regroup": PAYMENTS,
    "office.approvals": one_of(Permission.BILLING, Permission.PAYMENTS, Permission.PRICES),
    "office.backup": ALL_RIGHTS,
    "office.bank": PAYMENTS,
    "office.bank_files": PAYMENTS,
    "office.bank_files.bookkeeping": BOOKKEEPING,
    "office.bank_files.bookkeeping_as_csv": BOOKKEEPING,
    "office.bank_files.statements": BOOKKEEPING,
    "office.changes": one_of(*CUSTOMER_DATA.permissions, Permission.ADMINISTRATION),
    "office.changes.approve": one_of(Permission.CUSTOMERS, Permission.PAYMENTS),
    "office.changes.letters": CUSTOMERS,
    "office.changes.posted": CUSTOMERS,
    "office.community": ADMINISTRATION,
    "office.customer": CUSTOMERS,
    "office.customer.show": CUSTOMER_DATA,
    "office.documents": BILLING,
    "office.grid_fee": PRICES,
    "office.grid_fee.show": NO_PERMISSION,
    "office.held_readings": READINGS,
    "office.importing": CUSTOMERS,
    "office.invitations": CUSTOMERS,
    "office.late_corrections": BILLING,
    "office.invoices": BILLING,
    "office.invoices.pdf": CUSTOMER_DATA,
    "office.letters": BOOKKEEPING,
    "office.mail_settings": ADMINISTRATION,
    "office.members": CUSTOMERS,
    "office.meters": READINGS,
    "office.meters.show": NO_PERMISSION,
    "office.moves": CUSTOMERS,
    "office.moves.meter": NO_PERMISSION,
    "office.moves.move": NO_PERMISSION,
    "office.other_meters": BILLING,
    "office.price_correction": PRICES,
    "office.prices": PRICES,
    "office.readings": READINGS,
    "office.readings.show": NO_PERMISSION,
    "office.split.show": NO_PERMISSION,
    "office.tariff": PRICES,
    "office.tokens": ADMINISTRATION,
    "office.users": ADMINISTRATION,
}
"""The need of each blueprint, and of the endpoints that differ from their blueprint."""


def need_of(endpoint: str) -> Need | None:
    """Return what `NEEDED` names for an endpoint; None if it names nothing. A page's JSON is as the page."""
    name = endpoint.replace(".as_json", ".show").removesuffix("_as_json")
    while name and name not in NEEDED:
        name = name.rpartition(".")[0]
    return NEEDED.get(name)


def in_order(permissions: Iterable[str]) -> tuple[Permission, ...]:
    """Return the permissions with these names, each once and in the usual order; ignore other names."""
    named = set(permissions)
    return tuple(each for each in Permission if each in named)


def as_stored(permissions: Iterable[Permission]) -> str | None:
    """Return the database's form of permissions. None means all, including those of later releases."""
    held = in_order(permissions)
    return None if held == ALL_PERMISSIONS else " ".join(held)


def from_stored(stored: str | None) -> tuple[Permission, ...]:
    """Return the permissions that `as_stored` has written."""
    return ALL_PERMISSIONS if stored is None else in_order(stored.split())
