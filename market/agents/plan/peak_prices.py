"""A peak charge in a plan of one day: the power that is paid for already, and what one more kW costs."""

import dataclasses
from calendar import monthrange
from collections import defaultdict
from collections.abc import Sequence
from datetime import date, timedelta

from market.agents.agent import Agent, EarlierPeak
from market.agents.month_peak import PeakRule, highest_slots
from market.agents.store import CountingStore
from market.homes.home import SlotTariff
from market.households.devices import Outlook
from market.households.household import Household
from market.local_time import local_time
from market.units import WH_PER_KWH


def own_tariffs(agents: Sequence[Agent], starts: range) -> list[SlotTariff]:
    """Return each home's prices in the slots, with its peak in the month in which they begin.

    A home with nothing to steer keeps the tariff's minimum, so that its readings need not be read.
    May raise `TariffError`.
    """
    ledger = agents[0].ledger
    tariffs = ledger.tariffs([agent.household for agent in agents], starts)
    rows_by_rule = defaultdict[PeakRule, list[int]](list)
    for row, (agent, tariff) in enumerate(zip(agents, tariffs, strict=True)):
        if tariff.peak_price_per_kw and (agent.household.is_flexible or agent.household.appliances):
            rows_by_rule[PeakRule(max(tariff.peak_interval_s, starts.step), tariff.is_netted)].append(row)
    for rule, rows in rows_by_rule.items():
        peaks_wh = _peaks_so_far_wh([agents[row] for row in rows], ledger.calendar.day(starts.start), rule)
        for row, peak_wh in zip(rows, peaks_wh, strict=True):
            tariff = tariffs[row]
            peak_kw = max(peak_wh / WH_PER_KWH * 3600 / rule.interval_s, tariff.peak_so_far_kw)
            tariffs[row] = dataclasses.replace(tariff, peak_so_far_kw=min(peak_kw, tariff.grid_limit_kw))
    return tariffs


def _peaks_so_far_wh(agents: Sequence[Agent], day: date, rule: PeakRule) -> list[int]:
    """Return each home's highest energy in an interval of the month, up to and including `day`.

    The earlier days are read again only if the store cannot rule out that their readings have changed.
    """
    calendar, store = agents[0].ledger.calendar, agents[0].store
    changes = None
    if isinstance(store, CountingStore):
        changes = store.reading_changes(before_s=calendar.slots_of(day).start)
    stale = [agent for agent in agents if changes is None or not agent.earlier_peak.holds(day, changes)]
    if stale:
        homes = [agent.household for agent in stale]
        earlier = highest_slots(
            calendar, store, homes, day.replace(day=1), day - timedelta(days=1), rule=rule
        )
        for agent, highest in zip(stale, earlier, strict=True):
            agent.earlier_peak = EarlierPeak(day, changes, highest.energy_wh)
    of_day = highest_slots(calendar, store, [agent.household for agent in agents], day, day, rule=rule)
    return [
        max(agent.earlier_peak.energy_wh, highest.energy_wh)
        for agent, highest in zip(agents, of_day, strict=True)
    ]


def with_daily_peak_price(tariff: SlotTariff, home: Household, outlook: Outlook) -> SlotTariff:
    """Return the tariff by which a home with a car plans: the day bears only its share of a higher peak.

    A kW is paid once, and lets the car charge in cheaper hours on every remaining day of the month.
    A family's wish does not recur, so a plan with a wish bears the whole price.
    """
    start_s = outlook.starts.start
    has_wish = home.car_wish is not None and home.car_wish.holds(start_s)
    if not tariff.peak_price_per_kw or home.car is None or has_wish:
        return tariff
    day = local_time(start_s, outlook.zone).date()
    days_left = monthrange(day.year, day.month)[1] - day.day + 1
    return dataclasses.replace(tariff, peak_price_per_kw=tariff.peak_price_per_kw / days_left)
