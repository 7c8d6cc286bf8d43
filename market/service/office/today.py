"""The market's day, for work beside the service: its clock may be simulated."""

import time
from datetime import date

from market.local_time import local_time
from market.service.records import Records
from market.service.town import Town


def market_today(town: Town, records: Records) -> date:
    """Return the day that the service works on; before its first one, today's date."""
    last = records.last_entry()
    return local_time(int(time.time()) if last is None else last.at_s, town.settings.zone).date()
