"""The currency of each organisation. The ledger converts nothing, so money stays within one currency."""

from collections.abc import Iterable
from typing import Annotated

from msgspec import Meta

from chaincode.accounts import keys
from chaincode.api import Context, Forbidden, Record
from chaincode.api.records import Name
from chaincode.api.versions import CURRENCIES_STATED

Currency = Annotated[str, Meta(pattern=r"\A[A-Z]{3}\Z", description="ISO 4217 code")]


class StateCurrency(Record, frozen=True, kw_only=True):
    """Request to state the currency in which the caller's organisation bills its homes."""

    currency: Currency


class Currencies(Record, frozen=True, kw_only=True):
    """The currency of each organisation that has stated one."""

    by_organisation: dict[Name, Currency] = {}  # noqa: RUF012 - msgspec copies it

    def differ(self, organisations: Iterable[str]) -> bool:
        """Tell whether some organisations have stated different currencies."""
        stated = self.by_organisation
        return len({stated[each] for each in organisations if each in stated}) > 1


def state_currency(ctx: Context, request: StateCurrency) -> Currencies:
    """State the currency of the caller's organisation. Its parties then deal with no other currency's."""
    # READ
    stated = read_currencies(ctx).by_organisation
    # WRITE
    currencies = Currencies(by_organisation=stated | {ctx.caller.organisation: request.currency})
    ctx.state.put(keys.CURRENCIES, currencies)
    return currencies


def read_currencies(ctx: Context) -> Currencies:
    """Show the currencies that the organisations have stated."""
    return ctx.within("accounts").state.find(keys.CURRENCIES, Currencies) or Currencies()


def require_one_currency(ctx: Context, organisations: set[str]) -> None:
    """Raise `Forbidden` if some organisations have different currencies. Any contract may call this."""
    if ctx.rules_version < CURRENCIES_STATED or len(organisations) < 2:
        return
    if read_currencies(ctx).differ(organisations):
        raise Forbidden(needed="a party whose utility bills in the same currency")
