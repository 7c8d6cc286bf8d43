"""What an agent at home needs to check its bills: the ledger's genesis hash, and each day's proof."""

import time
from collections.abc import Sequence
from datetime import date
from typing import Final

import msgspec
from msgspec.structs import replace

from chaincode.api.records import encode
from market.agents.pairing import SettledDay
from market.billing.bills.proof import BillProof, ProofInvalid
from market.billing.bills.proven_day import ProvenDay
from market.office.customers.lookup import tariff_choices
from market.office.documents.bill_proofs import prove_bills, stored_genesis_hash
from market.portal.context import Portal
from market.read_model.records import BillRecord
from market.tariffs.errors import TariffError
from network.client import Client, ClientError, Refused
from wattloom.logs import log

MAX_PROOFS, WORK_S = 31, 8.0
"""The most proofs in one answer, and the time after which no more are made. The agent asks for the rest."""

PATIENCE_S: Final = 2.0


def genesis_hash_of(portal: Portal) -> bytes:
    """Return the genesis hash; it is empty if the service has not stored it and the ledger is away."""
    if stored := stored_genesis_hash(portal.town):
        return stored
    endpoint = portal.ledger()
    try:
        with Client(
            endpoint.addresses,
            ca_certificate=endpoint.ca_certificate,
            identity=portal.town.member("auditor"),
            patience_s=PATIENCE_S,
            clock=endpoint.clock,
        ) as client:
            return client.prove_state(()).lineage.genesis_hash
    except ClientError:
        return b""


def with_proofs(
    portal: Portal, home: str, bills: Sequence[tuple[SettledDay, BillRecord]]
) -> tuple[list[SettledDay], dict[date, msgspec.Raw]]:
    """Return the days to send, and the proofs of those that can be proven now, beginning with the newest."""
    days = {shown.day: shown for shown, _ in bills}
    proofs: dict[date, msgspec.Raw] = {}
    genesis_hash = genesis_hash_of(portal) if bills else b""
    until_s = time.monotonic() + WORK_S
    for shown, bill in reversed(bills):
        if not genesis_hash or len(proofs) == MAX_PROOFS or time.monotonic() > until_s:
            break
        try:
            proof = _prove(portal, home, bill)
            proven = ProvenDay.of(proof, genesis_hash)
        except (Refused, ProofInvalid, TariffError) as error:
            log.warning("no proof of a bill", period=str(shown.day), reason=str(error))
            continue
        except ClientError as error:
            log.warning("no proofs of bills while the ledger is away", reason=str(error))
            break
        if _is_changing(shown, bill, proven):
            continue
        proofs[shown.day] = msgspec.Raw(encode(proof))
        if not proven.wrong:
            days[shown.day] = _as_proven(shown, proven)
    return list(days.values()), proofs


def _as_proven(shown: SettledDay, proven: ProvenDay) -> SettledDay:
    """Leave out what late prices, a new rate of VAT or a move have changed, which no proof shows."""
    slots = proven.slots()
    added_nano = slots.total_nano - proven.ledger_slots().total_nano
    is_proven = shown.on_invoice == proven.on_invoice(self_billed=shown.self_billed)
    return replace(
        shown,
        metered_wh=slots.metered_wh.tolist(),
        tariff_nano=int(slots.tariff_nano.sum()),
        rebate_nano=slots.rebate_nano.tolist(),
        own_tariff_nano=added_nano.tolist() if added_nano.any() else [],
        on_invoice=shown.on_invoice if is_proven else None,
    )


def _prove(portal: Portal, home: str, bill: BillRecord) -> BillProof:
    statements = portal.records.statements(bill.slot_start_s, bill.slot_start_s + 1, home=home)
    if not statements:
        raise ProofInvalid("its statement has just been removed")
    choices = tariff_choices(portal.town, portal.records, home).get(home, ())
    return prove_bills(portal.town, portal.ledger(), statements, choices=choices, patience_s=PATIENCE_S)


def _is_changing(shown: SettledDay, bill: BillRecord, proven: ProvenDay) -> bool:
    """Tell whether a correction or a payment has reached only some of records, ledger and read model."""
    is_same_bill = proven.billed.bill.version == bill.version and proven.services_nano == shown.services_nano
    is_same_reading = shown.metered_wh in (
        each.metered_wh.tolist() for each in (proven.slots(), proven.ledger_slots())
    )
    return not (is_same_bill and is_same_reading) or bool(proven.billed.mismatch())
