"""Give an agent that knows too little of its home the days that Home Assistant has recorded."""

from contextlib import closing
from datetime import date, timedelta
from pathlib import Path

from market.agents.forecast.forecasts import LOAD_DAYS
from market.agents.forecast.history import expected_of
from market.devices.home_assistant.history import recorded_days
from market.devices.opening import connect
from market.devices.settings import HomeAssistantSettings
from market.home_app.store import HomeStore
from market.households.readings import Source
from market.local_time import SlotCalendar


def import_days(
    store: HomeStore, calendar: SlotCalendar, today: date, settings: HomeAssistantSettings, folder: Path
) -> int:
    """Store the recorded days of the last week, unless forecasts have enough; return how many were stored.

    A day of which the agent has readings of its own is never replaced. May raise `DeviceError`.
    """
    home = store.known
    if home.home not in expected_of(calendar, store, [home], today).silent:
        return 0
    week = [calendar.slots_of(today - timedelta(days=ago)) for ago in range(LOAD_DAYS, 0, -1)]
    own = store.readings(week[0].start, week[-1].stop, source=Source.LIVE)
    if not (days := [slots for slots in week if slots.start not in own]):
        return 0
    with closing(connect(settings, folder)) as api:
        found = recorded_days(api, settings, days, connection_kw=home.connection_kw)
    for midnight_s, reading in found.items():
        store.put_readings(midnight_s, {home.home: reading}, source=Source.LIVE)
    return len(found)
