"""Markets with a fixed or a spot tariff, served day by day."""

from market.service.run import run
from market.storage.agenda import Duty
from tests.market.service.duties.support import june
from tests.market.service.town import start_s

SPOT = "spot: {prices: prices.csv, fallback_cents_per_kwh: 10, if_missing: fallback}"


def fixed(cents, valid_from="2024-01-01"):
    return f"""confirmed_cents: [0]
name: {cents} cents
source: made up for tests
currency: EUR
time_zone: "+01:00"
valid_from: {valid_from}
vat_percent: 20
charges:
  - {{name: Energy, part: energy, energy_from: utility, cents_per_kwh: {cents}}}
"""


def spot(valid_from="2024-01-01"):
    return fixed(0, valid_from).replace("kwh: 0}", "kwh: 0, spot_factor: 1}") + SPOT


def at(day, hour):
    return start_s(june(day)) + int(hour * 3_600)


async def serve(market, until_s, pauses=None):
    """Run the service; after the duty that is due at a key of `pauses`, its clock jumps to the value.

    Slots are left out, but for those of 14:00 and 18:00: they move no money here, and take the time.
    """
    pauses, notes = dict(pauses or {}), []

    def told(event, note):
        notes.append(note)
        if event.at_s in pauses:
            market.clock._now_ns = pauses.pop(event.at_s) * 10**9

    def only(event):
        return event.duty is not Duty.SLOT or (event.at_s - at(1, 0)) % 86_400 // 3_600 in (14, 18)

    await run(market, from_s=at(1, 11), until_s=until_s, told=told, only=only)
    return notes
