"""The stored results of an agent's checks, and their summary for its status and its page."""

from collections.abc import Sequence
from datetime import date
from enum import StrEnum
from hashlib import sha256
from typing import Final

import msgspec

from market.agents.pairing import SettledDay
from market.home_app.store import HomeStore
from market.local_time import name_days
from market.units import NANO
from wattloom.messages import Message, Text, figure

TRUSTED, RESULTS, SEEN, LINEAGE = "trusted_genesis", "bill_checks", "seen_genesis", "lineage"
"""Keys of notes: `Trusted`, `Results`, the `Trusted` that the family has confirmed, and the validators."""

CANNOT_CHECK: Final = "your agent cannot check bills or neighbours' keys: the portal names no genesis hash"
PROOFS_STOPPED: Final = "the portal has stopped sending proofs; if this lasts, ask your utility why"


class Outcome(StrEnum):
    """The result of checking a bill against the ledger."""

    CHECKED = "checked"
    NOT_CHECKED = "not-checked"
    WRONG = "wrong"


class Trusted(msgspec.Struct, frozen=True, kw_only=True):
    """The genesis hash that the portal has named; `changed_on` is set if it has replaced another."""

    genesis_hash: str
    changed_on: date | None = None


class Verdict(msgspec.Struct, frozen=True, kw_only=True):
    """The result of checking one bill. It applies only while the agent shows the bill with this `digest`.

    Fields
    ------
    fault, message : what is wrong, for the family: in English, and with its values apart for the page
    version, amount_nano : of the ledger's bill in the proof, if the bill is checked
    """

    digest: str
    outcome: Outcome
    fault: str = ""
    version: int = 0
    amount_nano: int = 0
    message: Message | None = None


class Results(msgspec.Struct, frozen=True, kw_only=True):
    """All that an agent has found about its bills.

    Fields
    ------
    by_proof : the verdicts by the portal's proofs
    by_gateway : the days for which a gateway proves another bill or one that the portal has left out, or
        lacks a checked one
    other_ledger, other_ledger_message : a fault if the gateway's proofs are not of the portal's genesis hash
    withheld_since_s : for each day without a bill, when the portal first said that it is being corrected
    withdrawn : recent days whose bills the utility has withdrawn, and not replaced
    """

    by_proof: dict[date, Verdict] = {}
    by_gateway: dict[date, Verdict] = {}
    other_ledger: str = ""
    withheld_since_s: dict[date, int] = {}
    has_had_proofs: bool = False
    withdrawn: list[date] = []
    other_ledger_message: Message | None = None

    def verdict_of(self, day: date, bill: SettledDay | None) -> Verdict:
        """Return the verdict on a day's bill, or on its absence."""
        digest = digest_of(bill)
        for verdict in (self.by_gateway.get(day), self.by_proof.get(day)):
            if verdict is not None and verdict.digest == digest:
                return verdict
        return Verdict(digest=digest, outcome=Outcome.NOT_CHECKED)


class CheckReport(msgspec.Struct, frozen=True, kw_only=True):
    """What an agent has checked.

    Fields
    ------
    genesis_hash : empty if the portal has never named one, so that nothing can be checked
    new_since : when the hash has changed, until the family confirms that it has seen the new one
    days : the outcome for each day that has a bill, in order
    have_proofs_stopped : the newest bill has no proof, although earlier ones had
    faults : a sentence for each wrong bill, and for energy that the home's sensor contradicts
    withdrawn : as in `Results`
    disputed : days whose bills match the ledger, but not the home's sensor
    """

    genesis_hash: str = ""
    new_since: date | None = None
    days: dict[date, Outcome] = {}
    have_proofs_stopped: bool = False
    faults: list[Text] = []
    withdrawn: list[date] = []
    disputed: list[date] = []

    def days_with(self, outcome: Outcome) -> list[date]:
        """Return the days with this outcome."""
        return [day for day, own in self.days.items() if own == outcome]

    def in_words(self) -> dict[str, str]:
        """Format the report for `wattloom home status`, as text by label."""
        if not self.genesis_hash:
            return {"bills checked": f"none; {CANNOT_CHECK}"}
        parts = [f"{len(self.days_with(Outcome.CHECKED))} of {len(self.days)}, against the ledger"]
        for outcome, label in ((Outcome.WRONG, "wrong"), (Outcome.NOT_CHECKED, "not checked")):
            if days := self.days_with(outcome):
                parts.append(f"{label}: {', '.join(name_days(days))}")
        if self.withdrawn:
            parts.append(f"withdrawn by your utility: {', '.join(name_days(self.withdrawn))}")
        if self.have_proofs_stopped:
            parts.append(PROOFS_STOPPED)
        lines = {"bills checked": "; ".join(parts), "genesis hash": self.genesis_hash}
        if self.new_since is not None:
            lines["new ledger"] = (
                f"the genesis hash has changed on {self.new_since}; compare it with your utility's notice, "
                "and confirm it on the agent's page"
            )
        return lines


def digest_of(bill: SettledDay | None) -> str:
    """Return a hash of the figures that a check covers; it is empty for a missing bill."""
    if bill is None:
        return ""
    rows = [bill.metered_wh, bill.total_nano, bill.rebate_nano, bill.peak_wh]
    rows += [bill.own_tariff_nano] if bill.own_tariff_nano else []  # so that earlier verdicts still hold
    amounts = [bill.tariff_nano, bill.services_nano, bill.on_invoice, bill.self_billed]
    return sha256(msgspec.json.encode([bill.day, bill.start_s, rows, amounts])).hexdigest()


def load_report(store: HomeStore, bills: Sequence[SettledDay]) -> CheckReport:
    """Summarise the stored results for the bills that the agent shows, which are in order."""
    trusted = store.note(TRUSTED, Trusted) or Trusted(genesis_hash="")
    results = store.note(RESULTS, Results) or Results()
    shown = {bill.day: bill for bill in bills}
    days = sorted({*shown, *results.by_gateway, *results.withheld_since_s})
    verdicts = {day: results.verdict_of(day, shown.get(day)) for day in days}
    faults = [results.other_ledger_message or results.other_ledger]
    faults += [verdict.message or verdict.fault for verdict in verdicts.values()]
    lacks_proof = bool(bills) and verdicts[bills[-1].day].outcome is Outcome.NOT_CHECKED
    lacks_proof = lacks_proof and bills[-1].day not in results.by_gateway
    return CheckReport(
        genesis_hash=trusted.genesis_hash,
        new_since=None if store.note(SEEN, Trusted) == trusted else trusted.changed_on,
        days={day: verdict.outcome for day, verdict in verdicts.items()},
        have_proofs_stopped=results.has_had_proofs and lacks_proof,
        faults=[fault for fault in faults if fault],
        withdrawn=[day for day in results.withdrawn if day not in verdicts],
    )


def both_amounts(shown_nano: int, billed_nano: int, currency: str) -> Message:
    """Say what the portal shows and what the ledger bills, with as many decimals as tell them apart."""
    decimals = (
        2 if f"{shown_nano / NANO:.2f}" != f"{billed_nano / NANO:.2f}" or shown_nano == billed_nano else 9
    )
    shown, billed = (figure(nano / NANO, f".{decimals}f") for nano in (shown_nano, billed_nano))
    return Message(
        "the portal shows %(shown)s %(currency)s, and the ledger bills %(billed)s %(currency)s",
        shown=shown,
        billed=billed,
        currency=currency,
    )
