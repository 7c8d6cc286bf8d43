"""The deadline for corrections of a day's bills. What changes after it becomes a late correction."""

from typing import Final

from wattloom import DAY_S

CORRECTION_DAYS: Final = 60
"""Number of days after a day's end for which the ledger accepts its bills and their corrections."""

CORRECT_S: Final = CORRECTION_DAYS * DAY_S
