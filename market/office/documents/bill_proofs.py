"""Proofs of bills, and the history of validators that proofs need once nodes have pruned old blocks."""

import asyncio
import time
from collections.abc import Mapping, Sequence
from datetime import date
from typing import Final

import numpy as np
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import NotFound
from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.metering.records import Period
from chaincode.metering.split_records import SplitBill, SplitBillRef
from identity import files
from market.billing.bills.proof import (
    ATTEMPTS,
    NEWEST_FORMAT,
    NEXT_BLOCK_S,
    BillProof,
    Invoiced,
    OwnPrices,
    make_proof,
)
from market.billing.bills.split_proof import SplitProof, split_bill_key
from market.billing.bills.statement import Statement
from market.billing.invoicing.months import months_later
from market.billing.invoicing.off_ledger_days import OUTSIDE
from market.corrections.amounts.differences import standing_of
from market.corrections.marks.price_corrections import read_corrections
from market.endpoint import Endpoint
from market.local_time import local_time
from market.storage.folder import Town
from market.tariffs.home_choices import MAIN_TARIFF, TariffChoice, choices_between
from market.tariffs.sealed import as_admitted, seal
from market.tariffs.spot import SpotPrices
from market.tariffs.tariff import Tariff
from network.client import AsyncClient, Client, ClientError, NotAnswered, Refused, whole
from network.proofs import Lineage, public_genesis
from wattloom.health import Part, State
from wattloom.logs import log
from wattloom.messages import Message
from wattloom.supervision import Supervisor, Task

LINEAGE: Final = "validators.json"

LOOK_EVERY_S: Final = 600
"""Pruned nodes keep at least 100,000 blocks, which take many hours."""

FIRST_PROVABLE: Final = 3
"""A state is proven by the next block's header, and that by the commit in the block after it."""

LINEAGE_KEPT: Final = Task(
    Part.MARKET,
    "proofs",
    "Homes that check a bill: if validators change meanwhile, proofs of bills may need an archive node.",
    "Remove the cause that the check names.",
    does="keeps the changes of validators for proofs of bills",
    fails_as=State.WARNING,
)


def sealed_tariff(town: Town, day: date, spot: SpotPrices | None) -> str:
    """Return a day's tariff, with any `spot` prices, as the text whose hash the ledger keeps."""
    tariff = town.tariffs.of_day(day) or town.stated_tariff()
    admission = next((each for each in town.tariffs.admissions() if each.covers(day.toordinal())), None)
    return seal(as_admitted(tariff, admission).with_spot(spot), day)


def prove_bills(
    town: Town,
    endpoint: Endpoint,
    statements: Sequence[Statement],
    *,
    choices: Sequence[TariffChoice] = (),
    patience_s: float = 10.0,
) -> BillProof:
    """Return the proof of a home's billed days; each gateway is asked, because only some may be archives.

    `choices` are the home's tariffs.

    Raises
    ------
    ClientError : no gateway gives it
    """
    periods = dict[date, Period]()

    def tariff_of(period: Period) -> str:
        day = local_time(period.slot_start_s, town.settings.zone).date()
        periods[day] = period
        return sealed_tariff(town, day, None if period.provisional else town.spot_prices)

    failures = []
    for address in endpoint.addresses:
        try:
            client = Client(
                [address],
                ca_certificate=endpoint.ca_certificate,
                identity=town.member("auditor"),
                patience_s=patience_s,
                clock=endpoint.clock,
            )
            with client, town.records() as records:
                proof = make_proof(client, statements, tariff_of, known=read_lineage(town), copies=records)
        except ClientError as error:
            failures.append(error)
        else:
            return _with_own_prices(town, proof, periods, choices)
    raise failures[0]


def _with_own_prices(
    town: Town, proof: BillProof, periods: Mapping[date, Period], choices: Sequence[TariffChoice]
) -> BillProof:
    """Name the home's tariffs in a proof, unless all homes had the same prices."""
    own = choices_between(choices, min(periods), max(periods))
    opened = {day: town.tariffs.of_day(day) or town.stated_tariff() for day in periods}
    is_outside = any(each.statement.outside for each in proof.periods)
    has_others = any(_has_other_prices(town, opened[day], period) for day, period in periods.items())
    if own == (MAIN_TARIFF,) and not is_outside and not has_others:
        return proof
    later = {each.name for each in own if each.name and not all(it.find(each.name) for it in opened.values())}
    added = []
    if later:
        whole = town.with_later_tariffs(town.tariff(before=months_later(max(periods), 1)))
        added = [named for name in sorted(later) if (named := whole.find(name))]
    return replace(proof, format=NEWEST_FORMAT, own_prices=OwnPrices(choices=own, added=tuple(added)))


def _has_other_prices(town: Town, tariff: Tariff, period: Period) -> bool:
    """Tell whether a day was opened with named tariffs, or with the own feed-in price of some home."""
    if tariff.tariffs:
        return True
    prices = tariff.with_spot(None if period.provisional else town.spot_prices).prices(period.starts())
    return bool((prices.feed_in < np.array(period.surplus_nano_per_wh.values)).any())


def prove_split(town: Town, endpoint: Endpoint, home: str, month: date) -> SplitProof | None:
    """Return the proof of a member's month by the official split; None without a bill, or its statement.

    Raises
    ------
    ClientError : the ledger gives no proof
    """
    party_id = town.party(home)
    start_s = town.settings.slots_of(month).start
    asked = SplitBillRef(party_id=party_id, slot_start_s=start_s)
    auditor = town.member("auditor")
    client = Client(
        endpoint.addresses, ca_certificate=endpoint.ca_certificate, identity=auditor, clock=endpoint.clock
    )
    with client, town.records() as records:
        if start_s not in records.stated_months(home):
            return None
        for _ in range(ATTEMPTS):
            try:
                bill = client.evaluate("metering:read_split_bill", asked, whole(SplitBill))
            except Refused as refusal:
                if refusal.code != NotFound.code:
                    raise
                return None
            state = client.prove_state([split_bill_key(party_id, start_s)], read_lineage(town))
            if any(each.value.encode() == encode(bill) for each in state.values):
                statement = records.split_statement(home, start_s, bill.digest)
                return None if statement is None else SplitProof(statement=statement, state=state)
            time.sleep(NEXT_BLOCK_S)  # a new bill can be proven once another block has followed
    raise NotAnswered(Message("the bill is being corrected, or the ledger makes no blocks; try again"))


def latest_invoice(town: Town, home: str, month: date) -> Invoiced | None:
    """Return a summary of a home's invoices for a month; None if it has none."""
    from market.billing.invoicing.documents import invoices_of  # loads slowly

    standing = standing_of(invoices_of(town.invoices, home), month.replace(day=1))
    if standing is None or not standing.days:
        return None
    last = standing.latest
    return Invoiced(
        number=last.number,
        first=last.first,
        last=last.last,
        total_cents=standing.total_cents,
        self_billed=last.invoice.self_billed,
        off_ledger=bool(last.tariff_days or last.reconciliation.returned_nano)
        or any(each.late_prices_nano or each.by_tariff_nano is not None for each in standing.days)
        or any(each.late_sums_nano is not UNSET and not each.outside for each in standing.days)
        or bool(last.reconciliation.shared_fees_nano or last.reconciliation.other_meters_nano)
        or bool(last.reconciliation.late_readings_nano or last.reconciliation.settled_nano)
        or bool(last.reconciliation.corrected_nano or last.reconciliation.late_sums_nano)
        or any(each.touches(month.replace(day=1)) for each in read_corrections(town.path))
        or any(line.name == OUTSIDE for line in last.invoice.income),
    )


def read_lineage(town: Town) -> Lineage | None:
    """Return the stored history of validators; None if there is none, so proofs may need an archive node."""
    try:
        return decode((town.path / LINEAGE).read_bytes(), Lineage)
    except FileNotFoundError:
        return None
    except MalformedRecord as error:
        log.warning("%s: is damaged, and is made anew", town.path / LINEAGE, reason=str(error))
        return None


def stored_genesis_hash(town: Town) -> bytes:
    """Return the genesis hash for checking proofs; on a network, it is empty until the service has run."""
    if not town.settings.ledger.gateways:
        return public_genesis(town.ledger().genesis()).hash
    lineage = read_lineage(town)
    return b"" if lineage is None else lineage.genesis_hash


async def update_lineage(town: Town, client: AsyncClient) -> None:
    """Bring the stored history of validators up to date. May raise `ClientError`."""
    known = read_lineage(town)
    lineage = (await client.prove_state((), known)).lineage
    if known is None or known.genesis != lineage.genesis or len(lineage.handovers) > len(known.handovers):
        files.replace(town.path / LINEAGE, encode(lineage), mode=files.PUBLIC)


async def keep_lineage(town: Town, client: AsyncClient, tasks: Supervisor) -> None:
    """Keep the stored history of a network's validators up to date; a solo ledger returns at once."""

    async def look() -> None:
        while (await client.describe()).height < FIRST_PROVABLE:  # a new network has nothing to prove yet
            await asyncio.sleep(1)
        await update_lineage(town, client)

    if town.settings.ledger.gateways:
        await tasks.repeat(LINEAGE_KEPT, look, every_s=LOOK_EVERY_S)
