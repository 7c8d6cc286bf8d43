"""Checks that all accounts are readable and that the money adds up, after a plug-in's call or in an audit."""

from collections import Counter

from chaincode.accounts import keys
from chaincode.accounts.records import Account, Debt, Issuer, Supply
from chaincode.api.keys import prefix_range
from chaincode.api.records import MalformedRecord, decode, is_bearer, organisation_of
from chaincode.api.state import Overlay, Reader


class _Balance:
    """Adds up records of `accounts`. Both sums are zero if the money adds up.

    `surplus_nano` is the money in all accounts less the supply. `uncovered_nano` is, for each organisation,
    its parties' money plus its debts, less what it is liable for.
    """

    def __init__(self) -> None:
        self.surplus_nano = 0
        self.uncovered_nano: Counter[str] = Counter()
        self.faults: list[str] = []

    def add(self, key: str, value: bytes | None, sign: int = 1) -> None:
        if value is None:
            return
        try:
            self._add(key, value, sign)
        except MalformedRecord as error:
            self.faults.append(f"{key} cannot be read: {error}")

    def _add(self, key: str, value: bytes, sign: int) -> None:
        if key.startswith("account/"):
            account = decode(value, Account)
            if key != keys.account(account.party_id):
                self.faults.append(f"{key} holds the account of {account.party_id}")
            self.surplus_nano += sign * account.total_nano
            self.uncovered_nano[organisation_of(account.party_id)] += sign * account.total_nano
        elif key.startswith("debt/"):
            debt = decode(value, Debt)
            self.uncovered_nano[debt.debtor] += sign * debt.amount_nano
            self.uncovered_nano[debt.creditor] -= sign * debt.amount_nano
        elif key.startswith("issuer/"):
            issuer = decode(value, Issuer)
            self.uncovered_nano[issuer.organisation] -= sign * issuer.liable_nano
        elif key == keys.SUPPLY:
            self.surplus_nano -= sign * decode(value, Supply).total_nano

    def findings(self) -> list[str]:
        if self.surplus_nano:
            return [*self.faults, f"the accounts differ from the money supply by {self.surplus_nano} nano"]
        return self.faults + [
            f"the money and debts of {organisation} differ from its liability by {amount_nano} nano"
            for organisation, amount_nano in sorted(self.uncovered_nano.items())
            if amount_nano
        ]


def faults_of_changes(overlay: Overlay) -> list[str]:
    """Return how an overlay's pending writes would damage accounts, or create or destroy money."""
    balance = _Balance()
    for key, value in overlay.changes.get("accounts", {}).items():
        if value is None and key.startswith("account/") and not is_bearer(key.removeprefix("account/")):
            balance.faults.append(f"{key} would be deleted")
        balance.add(key, value)
        balance.add(key, overlay.base.get("accounts", key), sign=-1)
    return balance.findings()


def faults_of_state(reader: Reader) -> list[str]:
    """Return the unreadable accounts of a whole state, and the money in it that does not add up."""
    balance = _Balance()
    balance.add(keys.SUPPLY, reader.get("accounts", keys.SUPPLY))
    for prefix in ("account", "debt", "issuer"):
        for key, value in reader.scan("accounts", *prefix_range(prefix)):
            balance.add(key, value)
    return balance.findings()
