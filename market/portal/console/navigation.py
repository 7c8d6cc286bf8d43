"""The console's navigation. To add a page to it, add a line to the table in `_sections`."""

from typing import NamedTuple

from flask import g, request
from sqlalchemy.exc import SQLAlchemyError

from market.office.approval_requests.store import waiting_requests
from market.office.customers.second_person import has_four_eyes
from market.portal.context import the_portal
from market.portal.language import gettext
from market.portal.official_split import in_place_of, is_offered
from market.portal.people.access import may_open


class Entry(NamedTuple):
    """A link in the navigation.

    Fields
    ------
    also : other blueprints whose pages belong to this entry, besides the endpoint's own
    when : whether this market shows the entry
    """

    endpoint: str
    name: str
    also: tuple[str, ...] = ()
    when: bool = True


class Navigation(NamedTuple):
    """The entries by the name of their section, and the entry to which the requested page belongs."""

    sections: dict[str, list[Entry]]
    current: Entry | None


def _sections() -> dict[str, list[Entry]]:
    town = the_portal().town
    is_utility = not town.mode.has_treasurer
    has_partners = bool(town.settings.ledger.gateways)
    has_network = is_utility or has_partners
    has_approvals = has_four_eyes(town) or _has_requests()
    of_homes = ("office.customer", "office.moves", "office.importing", "office.invitations", "office.users")
    of_bank = ("office.bank_files", "office.letters", "office.accounts")
    of_prices = ("office.price_correction",)
    return {
        gettext("Market"): [
            Entry("console.overview.show", gettext("Overview")),
            Entry("book.show", gettext("Order book"), when=is_utility),
            Entry("console.session.show", gettext("ADMM session")),
            Entry("console.charters.show", gettext("Joint community"), when=is_utility and has_partners),
            Entry("console.savings.show", gettext("Savings"), when=is_utility),
            Entry("console.grid.show", gettext("Grid"), when=is_utility),
        ],
        gettext("Customers"): [
            Entry("homes.show", gettext("Homes"), also=(*of_homes, "office.members", "office.other_meters")),
            Entry(
                "office.readings.show", gettext("Readings"), also=("office.meters", "office.held_readings")
            ),
            Entry("office.changes.show", gettext("Changes")),
        ],
        gettext("Billing"): [
            Entry(
                "office.invoices.show",
                gettext("Invoices"),
                also=("office.documents", "office.late_corrections"),
            ),
            Entry("office.bank.show", gettext("Bank"), also=of_bank),
            Entry("office.tariff.show", gettext("Tariff"), also=of_prices, when=is_utility),
            Entry("office.prices.show", gettext("Prices"), also=of_prices, when=not is_utility),
            Entry("office.grid_fee.show", gettext("Grid fee"), when=not town.mode.supplies_grid_energy),
            Entry("office.approvals.show", gettext("Approvals"), when=has_approvals),
        ],
        gettext("Ledger"): [
            Entry("console.explorer.show", gettext("Explorer"), also=("console.key_history",)),
            Entry("console.block_list.show", gettext("Blocks"), when=has_network),
            Entry("console.contracts.show", gettext("Contracts"), when=has_network),
            Entry("console.escrow.show", gettext("Escrow")),
            Entry("console.network.show", gettext("Network"), when=has_network),
            Entry("console.members.show", gettext("Members"), also=("console.utilities",), when=has_network),
            Entry("console.proposals.show", gettext("Proposals"), also=("console.voting",), when=has_network),
        ],
        gettext("Settings"): [
            Entry("office.community.show", gettext("Community"), also=("office.backup",)),
            Entry("office.mail_settings.show", gettext("E-mail"), when=town.mode.has_treasurer),
            Entry("office.tokens.show", gettext("API tokens"), when=is_utility),
            Entry("account.show", gettext("Account")),
        ],
    }


def _is_allowed(endpoint: str) -> bool:
    # No account is known on the page that tells of an outage of the accounts' database.
    return not endpoint.startswith("office.") or (g.get("account") is not None and may_open(endpoint))


def console_navigation() -> Navigation:
    """Return the navigation for this request, without the pages that the market or the account lacks."""
    sections = {
        name: [
            entry._replace(endpoint=in_place_of(entry.endpoint))
            for entry in entries
            if entry.when and is_offered(entry.endpoint) and _is_allowed(entry.endpoint)
        ]
        for name, entries in _sections().items()
    }
    shown = [entry for entries in sections.values() for entry in entries]
    exact = [entry for entry in shown if entry.endpoint == request.endpoint]
    related = [each for each in shown if request.blueprint in (each.endpoint.rpartition(".")[0], *each.also)]
    return Navigation(sections, next(iter(exact + related), None))


def _has_requests() -> bool:
    """Tell whether a request waits. A family's new bank account does so with one staff account, too."""
    try:
        return bool(waiting_requests(the_portal().records))
    except SQLAlchemyError:  # the page that reports the outage has a menu, too
        return False
