"""Create a treasurer's market from the set-up form, with the functions that the console's forms use."""

import time
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from identity.backups.recovery_code import RecoveryCode
from market.billing.vat import TREATMENTS, is_foreign
from market.office.administration.community import community_cells, save_community
from market.office.cells import BadCells, CellProblem, Cells, noting, spelled_out
from market.office.changes.change_log import log_console_account
from market.office.prices.editing import save_prices
from market.storage.countries import COUNTRIES, CountryProfile
from market.storage.folder import Town
from market.storage.new_market import drafting, first_settings, write_example_prices
from market.storage.records.change_log import ChangeAuthor, ChangeWay
from market.users.user_accounts import AccountError, Accounts, Role, plain_name


class CommunityKind(NamedTuple):
    """A country, and whether the community bills by the official split."""

    country: CountryProfile
    is_official: bool

    @property
    def vat_treatments(self) -> list[str]:
        """The VAT treatments to choose from; none if the community states a rate instead."""
        return [
            name
            for name, each in TREATMENTS.items()
            if self.is_official and each.of_community and not is_foreign(name, self.country.currency)
        ]


KINDS: Final = {
    "at": CommunityKind(COUNTRIES["AT"], is_official=True),
    "vzev": CommunityKind(COUNTRIES["CH"], is_official=False),
    "leg": CommunityKind(COUNTRIES["CH"], is_official=True),
}

DETAILS: Final = ("name", "contact", "address", "iban", "qr_iban", "creditor_id", "vat_id", "vat_treatment")
PRICES: Final = ("energy_cents", "feed_in_cents", "inside_cents", "fee", "vat_percent", "first")


def create_community(folder: Path, kind: CommunityKind, cells: Cells, *, ledger_address: str) -> None:
    """Create a market with its details, prices and first account. After an error, nothing of it is left.

    Raises
    ------
    BadCells : with a problem for each cell that cannot be used
    WattloomError : the folder is not empty, or the prices do not fit together
    """
    country = kind.country
    now_s = int(time.time())
    problems = list[CellProblem]()
    settings = first_settings(
        country, is_official=kind.is_official, time_zone=country.time_zone, ledger_address=ledger_address
    )
    details = community_cells(None, has_ranges=True)
    details |= {name: cells.get(name, "") for name in DETAILS}
    prices = {name: cells.get(name, "") for name in PRICES}
    if kind.is_official:
        # The VAT treatment takes the place of the tariff's rate. The page Prices has the other fees.
        prices |= {"vat_percent": str(country.vat_percent), "meter_fee": "0", "joining_fee": "0"}
        if not details["vat_treatment"]:
            problems.append(CellProblem("is blank; fill it in", "vat_treatment"))
    author = ChangeAuthor(ChangeWay.PORTAL, plain_name(cells.get("account", "")))
    with drafting(folder) as draft:
        town = Town.create(draft, settings, now_s=now_s)
        RecoveryCode(town.keys).create()
        write_example_prices(town, country)
        with town.records() as records, closing(Accounts.of(town)) as accounts:
            code = accounts.invite(Role.STAFF, "", now_s=now_s)
            try:
                account = accounts.accept(code, author.name, cells.get("password", ""), now_s=now_s)
                log_console_account(records, f"{spelled_out(account.name)} ({account.role})")
            except AccountError as error:
                is_named = author.name and author.name.isprintable()
                problems.append(
                    CellProblem("%(reason)s", "password" if is_named else "account", reason=error)
                )
            with noting(problems):
                save_prices(town, records, prices, author)
            with noting(problems):  # second, because the rate of VAT decides whether it needs a VAT ID
                save_community(town, records, details, author)
        if problems:
            raise BadCells(problems)
