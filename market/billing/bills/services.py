"""Homes' payments for grid services, as invoice lines and as amounts per slot."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Final, NamedTuple

from chaincode.metering.records import PeriodRef
from chaincode.services.delivery import calls_of
from chaincode.services.records import GridEvent, Promise, Service
from market.endpoint import LedgerClient
from market.grid.operator import list_events, list_promises
from market.tariffs.invoice_lines import SERVICES, InvoiceLine
from market.units import WH_PER_KWH

NAMES: Final = {Service.DEMAND_RESPONSE: "Demand response", Service.RESERVE: "Reserve for the grid"}
PENALTY: Final = "Promised to the grid and not delivered"


class ServicePayment(NamedTuple):
    """A settled grid event, and the home's promise in it that earned a payment or a penalty."""

    event: GridEvent
    promise: Promise


def moves_money(promise: Promise) -> bool:
    """Tell whether a promise belongs on an invoice."""
    return bool(promise.earned_nano or promise.penalty_nano)


async def read_served(client: LedgerClient, ref: PeriodRef) -> dict[str, list[ServicePayment]]:
    """Return a period's grid service payments and penalties by party ID; for a utility or an auditor."""
    found: dict[str, list[ServicePayment]] = defaultdict(list)
    async for event in list_events(client, ref.organisation, from_s=ref.slot_start_s):
        if event.period_start_s != ref.slot_start_s:
            break
        for promise in filter(moves_money, await list_promises(client, event.ref)):
            found[promise.party_id].append(ServicePayment(event, promise))
    return found


def lines_of(served: Sequence[ServicePayment]) -> list[InvoiceLine]:
    """Return an invoice line for each paid grid service, and one for all penalties, without VAT."""
    lines = []
    for service, name in NAMES.items():
        paid = [each for event, each in served if event.terms.service is service and each.earned_nano]
        if paid:
            energy_kwh = Decimal(sum(sum(each.delivered_wh) for each in paid)) / WH_PER_KWH
            lines.append(
                InvoiceLine(SERVICES, name, energy_kwh, "kWh", None, -sum(each.earned_nano for each in paid))
            )
    if penalty_nano := sum(each.promise.penalty_nano for each in served):
        lines.append(InvoiceLine(SERVICES, PENALTY, Decimal(0), "", None, penalty_nano))
    return lines


def by_slot(served: Iterable[ServicePayment]) -> dict[int, int]:
    """Return the home's cost of each grid event in nano, keyed by the event's first delivery slot."""
    found: dict[int, int] = defaultdict(int)
    for event, promise in served:
        found[calls_of(event)[0].start_s] -= promise.paid_nano
    return found
