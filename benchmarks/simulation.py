"""The auction study's engine: thirty days on the contract in memory, in both forms."""

import time
from typing import Any

from market.studies.auction.community import MAX_DAYS, Form, Setup
from market.studies.auction.inputs import load_prices, load_profiles
from market.studies.auction.simulation import simulate as run_study
from market.studies.benchmark import memory_mb

CASES = (
    Setup(users=100, days=MAX_DAYS, form=Form.REQUEST),
    Setup(users=100, days=MAX_DAYS, form=Form.BOOK),
    Setup(users=1_000, days=MAX_DAYS, form=Form.BOOK),
)


def run() -> list[dict[str, Any]]:
    """Return one figure per case, after checking that the case has conserved money and energy."""
    return [_measured(setup) for setup in CASES]


def _measured(setup: Setup) -> dict[str, Any]:
    cpu_s = time.process_time()
    found = run_study(setup, load_profiles(None, seed=setup.seed), load_prices())
    cpu_s = time.process_time() - cpu_s
    served_kwh = found.used_kwh - found.needed_kwh
    lost_kwh = found.generated_kwh - served_kwh - found.traded_kwh - found.fed_in_kwh - found.left_kwh
    assert found.money_kept
    assert abs(lost_kwh) < 1e-7 * setup.users
    calls = found.requests + found.offers
    return {
        "form": setup.form.value,
        "users": setup.users,
        "days": setup.days,
        "requests": found.requests,
        "offers_or_orders": found.offers,
        "seconds": round(found.seconds, 1),
        "cpu_s": round(cpu_s, 1),
        "cpu_us_per_call": round(cpu_s / calls * 1e6, 1),
        "memory_mb": round(memory_mb()),
    }
