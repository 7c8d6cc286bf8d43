"""Give plans the learned model of a house, for the homes whose families have turned that on."""

from collections.abc import Sequence
from datetime import timedelta

from market.agents.agent import Agent
from market.agents.forecast.house_fit import FIT_DAYS, fit_house
from market.homes.isolation import HOME_FAULTS, reason_for
from market.households.house import FitVerdict, HouseFit
from market.households.readings import Source
from wattloom.logs import log
from wattloom.processes import check_stop


def learn_houses(agents: Sequence[Agent], at_s: int) -> None:
    """Bring `Agent.house` up to date. A house is fitted once a day, to the readings of the days before."""
    for agent in agents:
        home, calendar = agent.household, agent.ledger.calendar
        if not home.has_house_to_learn:
            agent.house = agent.house_day = None
        elif agent.house_day != (day := calendar.day(at_s)):
            check_stop()
            first_s, end_s = (calendar.slots_of(day - timedelta(days=ago)).start for ago in (FIT_DAYS, 0))
            known = agent.store.readings(first_s, end_s, source=Source.LIVE, home=home.home)
            days = {midnight: by_home[home.home] for midnight, by_home in known.items()}
            try:
                agent.house = fit_house(days, range(first_s, end_s, calendar.slot_s), calendar.zone)
            except HOME_FAULTS as fault:  # one home's readings must not end the session of all
                log.warning("a house is not learned", home=home.home, reason=reason_for(fault))
                agent.house = HouseFit(verdict=FitVerdict.IMPLAUSIBLE)
            agent.house_day = day
