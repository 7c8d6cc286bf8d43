"""A market with customers that runs until its first invoices."""

from datetime import timedelta

from market.billing.invoicing.documents import read_issued
from market.service.duties.monthly_invoices import write_invoices
from market.service.schedule import events_of
from market.storage.agenda import Duty
from tests.market.service.town import FIRST

CUSTOMERS = """
utility:
  name: Stadtwerke Smalltown
  address: [Main Street 1]
  iban: AT48 3200 0000 1234 5864
  bic: RLNWATWW
  creditor_id: AT61ZZZ01234567890
homes:
  ann: {name: Ann Miller, iban: AT61 1904 3002 3457 3201, mandate: {reference: M-1, signed_on: 2024-01-05}}
  bob: {name: Bob Maier}
"""
DAYS = [FIRST + timedelta(days=number) for number in range(3)]


async def run_invoice_duty(market, day):
    """Write what is due on a day; return the duty's event and result."""
    [event] = [each for each in events_of(market.settings, day) if each.duty is Duty.INVOICES]
    await market.clock.wait_until(event.at_s)
    return event, await write_invoices(market, event)


async def invoices_of(market, day):
    """Write what is due on a day; return what the journal says, and all invoices."""
    _, result = await run_invoice_duty(market, day)
    return str(result.note), read_issued(market.town.path / "invoices")
