"""Runs an agent's checks of its bills, and keeps the genesis hash on which all its checks rest."""

import asyncio
import time
from collections.abc import Collection, Iterable
from datetime import date, timedelta
from typing import Final, Protocol

from msgspec.structs import replace

from market.agents.pairing import BILLED_DAYS, KnownBills, MarketFacts, NewBills, SettledDay
from market.home_app.checks.bill_proofs import check_day
from market.home_app.checks.ledger_bills import Differences, prove_differences, verdict_on
from market.home_app.checks.results import (
    LINEAGE,
    RESULTS,
    SEEN,
    TRUSTED,
    CheckReport,
    Outcome,
    Results,
    Trusted,
    load_report,
)
from market.home_app.checks.sensor import disagreements, sensor_fault
from market.home_app.clock import HomeClock
from market.home_app.folder import HomeFolder
from market.home_app.store import HomeStore
from network.client import AsyncClient, NotAnswered, ProofRefused, Refused
from network.proofs import Lineage, StateProof
from wattloom import DAY_S
from wattloom.logs import log
from wattloom.messages import Message, TranslatedError, message_of

ASK_AGAIN_S: Final = 3_600
"""Interval at which the portal is asked again for bills that are not checked, in seconds of market time."""

ALL_DAYS_S, OPEN_DAYS_S = 6 * 3_600, 600
"""Intervals at which a gateway is asked for all bills, and for those that differ, in market seconds."""

CORRECTION_S: Final = 2 * DAY_S
"""How long the portal may withhold a bill because it is being corrected, in seconds of market time."""

CATCH_UP_S: Final = 20
"""Real seconds for which the portal may lag behind the ledger before a difference counts."""


class OtherLedger(TranslatedError):
    """A gateway's proof does not follow from the genesis hash that the portal has named."""


class Link(Protocol):
    """What the checker needs of the `MarketLink` that owns it."""

    facts: MarketFacts
    bills: list[SettledDay]
    client: AsyncClient

    @property
    def folder(self) -> HomeFolder:
        """The agent's folder."""

    @property
    def store(self) -> HomeStore:
        """The agent's database."""

    @property
    def clock(self) -> HomeClock:
        """The market's time."""

    async def ask_portal(self) -> None:
        """Fetch the new bills."""


class BillChecker:
    """Checks the bills of a `MarketLink`. `report` has the current results, and any thread may read it."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._store = link.store
        self._results = self._store.note(RESULTS, Results) or Results()
        self._new_days: set[date] = set()
        self._ask_again_s = self._all_days_s = self._open_days_s = 0
        self.report = CheckReport()
        self.trust(link.facts.genesis_hash)

    def trust(self, genesis_hash: str) -> None:
        """Store the genesis hash that the portal names. A new one makes the agent check all bills again."""
        before = self._store.note(TRUSTED, Trusted)
        if genesis_hash and before is None:
            self._store.put_note(TRUSTED, Trusted(genesis_hash=genesis_hash))
        elif genesis_hash and before is not None and genesis_hash != before.genesis_hash:
            log.warning("the ledger has a new genesis hash", old=before.genesis_hash, new=genesis_hash)
            wrong = {day: each for day, each in self._results.by_proof.items() if each.fault}
            self._save(replace(self._results, by_proof=wrong))
            today = self._link.facts.calendar.day(self._link.clock.now_s() or int(time.time()))
            self._store.put_note(SEEN, None)
            self._store.put_note(TRUSTED, Trusted(genesis_hash=genesis_hash, changed_on=today))
            self._ask_again_s = self._all_days_s = 0
        self._refresh()

    def confirm(self, genesis_hash: str) -> None:
        """Record that the family has seen a new genesis hash, unless it has changed again since."""
        trusted = self._store.note(TRUSTED, Trusted)
        if trusted is not None and trusted.genesis_hash == genesis_hash:
            self._store.put_note(SEEN, trusted)
            self._refresh()

    def request(self) -> KnownBills:
        """Return the request for new bills. From time to time, it asks again for those not checked."""
        link = self._link
        known = link.bills
        if link.facts.genesis_hash and link.clock.now_s() >= self._ask_again_s:
            self._ask_again_s = link.clock.now_s() + ASK_AGAIN_S
            known = [bill for bill in known if self.report.days.get(bill.day) is Outcome.CHECKED]
        marks = {bill.day: bill.mark for bill in known}
        return KnownBills(marks=marks, wants_proofs=bool(self.report.genesis_hash))

    async def check(self, answer: NewBills) -> None:
        """Check the portal's answer by its proofs, once the link has stored its bills."""
        link = self._link
        self._note_withheld(answer.being_corrected)
        self._note_withdrawn(answer.void)
        self._refresh()  # a new bill counts as not checked until it is
        genesis_hash = bytes.fromhex(self.report.genesis_hash)
        sent_days = {bill.day for bill in answer.days}
        for bill in [bill for bill in link.bills if bill.day in sent_days and genesis_hash]:
            before = self._results.by_proof.get(bill.day)
            verdict = replace(self._results, by_gateway={}).verdict_of(bill.day, bill)
            if (data := answer.proofs.get(bill.day)) is not None:
                asked = bill, bytes(data), genesis_hash, link.facts, link.folder.path
                found, lineage = await asyncio.to_thread(check_day, *asked)
                verdict = verdict if found.outcome is Outcome.NOT_CHECKED else found
                self._remember(lineage)
            if verdict != before:
                self._new_days.add(bill.day)
                self._ask_again_s = 0  # the portal may have further proofs, or have them in a moment
                has_had_proofs = self._results.has_had_proofs or verdict.outcome is not Outcome.NOT_CHECKED
                shown_days = {each.day for each in link.bills}
                by_proof = {day: each for day, each in self._results.by_proof.items() if day in shown_days}
                by_proof[bill.day] = verdict
                self._save(replace(self._results, by_proof=by_proof, has_had_proofs=has_had_proofs))
        self._refresh()

    async def ask_gateway(self) -> None:
        """Compare the bills with those that a gateway proves, if that is due."""
        now_s = self._link.clock.now_s()
        days, self._new_days = self._new_days, set()
        if now_s >= self._all_days_s:
            days |= self._recent_days()
        has_faults = bool(self._results.by_gateway or self._results.other_ledger)
        if not (days or (has_faults and now_s >= self._open_days_s)) or not self.report.genesis_hash:
            return
        next_s = now_s + ALL_DAYS_S if now_s >= self._all_days_s else self._all_days_s
        self._all_days_s = self._open_days_s = now_s + OPEN_DAYS_S  # if this attempt fails
        try:
            await self._compare(days | self._results.by_gateway.keys())
        except (NotAnswered, Refused) as error:  # another job reports a ledger that is away
            log.info("the bills are not compared with the ledger now", reason=str(error))
            return
        self._all_days_s = next_s

    async def prove(self, keys: list[tuple[str, str]]) -> StateProof:
        """Return a gateway's proof of those keys that exist; raise `OtherLedger` or `ClientError`."""
        client = self._link.client
        try:
            proof = await client.prove_state(keys, self._store.note(LINEAGE, Lineage))
        except ProofRefused:
            try:  # a restored ledger may have lost a change of validators that the agent knows
                proof = await client.prove_state(keys, None)
            except ProofRefused as error:
                raise OtherLedger("the gateway's proofs are not valid; tell your utility") from error
        proven_hash = proof.lineage.genesis_hash.hex()
        if proven_hash != self.report.genesis_hash:
            raise OtherLedger(
                "the portal names the genesis hash %(named)s, but the gateway's ledger has "
                "%(proven)s, so your bills may not be those of the ledger; tell your utility",
                named=self.report.genesis_hash,
                proven=proven_hash,
            )
        self._remember(proof.lineage)
        return proof

    async def _compare(self, days: Collection[date]) -> None:
        """Record the differences that last while the portal has time to catch up."""
        link = self._link
        first, other_ledger = await self._differences(days)
        found = {}
        if first or other_ledger:
            await asyncio.sleep(CATCH_UP_S)
            await link.ask_portal()
            second, still_other = await self._differences(first)
            found = {day: each for day, each in second.items() if each[0] == first[day][0]}
            other_ledger = still_other if still_other == other_ledger else None
        shown = {bill.day: bill for bill in link.bills}
        currency = link.facts.tariff.currency
        by_gateway = {
            day: verdict_on(day, shown.get(day), total_nano, proof, currency=currency, home=link.folder.path)
            for day, (total_nano, proof) in found.items()
        }
        self._save(
            replace(
                self._results,
                by_gateway=by_gateway,
                other_ledger=str(other_ledger or ""),
                other_ledger_message=other_ledger,
            )
        )
        self._refresh()

    async def _differences(self, days: Iterable[date]) -> tuple[Differences, Message | None]:
        """Return the days that differ, or else the fault that the gateway has another ledger."""
        link = self._link
        shown = {bill.day: bill for bill in link.bills}
        now_s = link.clock.now_s()
        withheld = self._results.withheld_since_s
        excused = {day for day, since_s in withheld.items() if now_s < since_s + CORRECTION_S}
        asked = sorted(self._recent_days().intersection(days) - excused)
        try:
            found = await prove_differences(self.prove, link.facts, asked, shown, self._results, now_s=now_s)
        except OtherLedger as error:
            # After a move to a network, the portal may not know the new hash yet.
            return {}, message_of(error) if link.facts.genesis_hash else None
        return found, None

    def _recent_days(self) -> set[date]:
        """Return the days whose bills the portal must send, with a margin at the end of its window."""
        today = self._link.facts.calendar.day(self._link.clock.now_s())
        return {today - timedelta(days=back) for back in range(1, BILLED_DAYS - 1)}

    def _note_withheld(self, being_corrected: Iterable[date]) -> None:
        """Record since when the portal withholds each day, so that it cannot excuse a day for ever."""
        since_s = dict.fromkeys(being_corrected, self._link.clock.now_s()) | self._results.withheld_since_s
        unbilled = self._recent_days() - {bill.day for bill in self._link.bills}
        withheld = {day: at_s for day, at_s in since_s.items() if day in unbilled}
        self._save(replace(self._results, withheld_since_s=withheld))

    def _note_withdrawn(self, void: Iterable[date]) -> None:
        """Record the days whose bills are gone. A new bill is checked anew, even if it looks the same."""
        results = self._results
        gone = {*void, *results.withdrawn} - {bill.day for bill in self._link.bills}
        by_proof = {day: verdict for day, verdict in results.by_proof.items() if day not in gone}
        self._new_days.update(void)  # a gateway shows whether the ledger really lacks them
        self._save(replace(results, by_proof=by_proof, withdrawn=sorted(gone & self._recent_days())))

    def _remember(self, lineage: Lineage | None) -> None:
        """Keep the changes of validators, which a pruned node cannot prove any more."""
        if lineage is not None and lineage != self._store.note(LINEAGE, Lineage):
            self._store.put_note(LINEAGE, lineage)

    def _save(self, results: Results) -> None:
        if results != self._results:
            self._store.put_note(RESULTS, results)
            self._results = results

    def _refresh(self) -> None:
        link, bills = self._link, self._link.bills
        report = load_report(self._store, bills)
        right = [bill for bill in bills if report.days[bill.day] is not Outcome.WRONG]
        # A replay's meter counts a simulated home, and not the devices that this agent reads.
        found = {} if link.facts.is_replayed else disagreements(self._store, right, link.facts)
        disputes = [sensor_fault(found, link.facts.member.meter)] if found else []
        self.report = replace(report, faults=[*report.faults, *disputes], disputed=list(found))
