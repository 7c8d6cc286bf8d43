import pytest

from market.billing.bills.settlement import settle
from tests.market.billing.bills.billed_pair import Pair


@pytest.fixture
def pair(tmp_path):
    """Two homes without a period."""
    return Pair(tmp_path)


@pytest.fixture
async def statements(pair):
    """The statements of the two homes' first day, which is billed."""
    statements = pair.open_day()
    pair.end_days()
    await settle(pair.grid, statements)
    return statements
