"""The size and the seeds of the random searches.

An ordinary run, such as CI's, does a quarter of each large search with fixed seeds, so that it is cheap and a
failure can be repeated. `make test-searches` does the whole searches, with a new seed in `SEED_VARIABLE`.
"""

import math
import os

SEED_VARIABLE = "WATTLOOM_SEARCH_SEED"
IS_FULL = SEED_VARIABLE in os.environ
SEED = int(os.environ.get(SEED_VARIABLE, "0"))


def examples(full_count):
    """Return how many cases a search tries in this run."""
    return full_count if IS_FULL else math.ceil(full_count / 4)


def seeds(full_count, first=0):
    """Return the seeds of a search for this run. An ordinary run begins with `first`."""
    start = SEED + first
    return range(start, start + examples(full_count))
