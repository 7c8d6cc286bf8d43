"""The check of a backup reads what the bank's part has stored."""

import pytest

from market.backup.verifying import problems_of
from tests.market.billing.bank.office import collected


@pytest.mark.parametrize("name", ["booked-1.json", "waiting.json"])
async def test_a_damaged_file_of_the_bank_is_a_problem_of_a_backup(office, name):
    await office.book(collected())
    before = problems_of(office.town.path)
    (office.folder / "bank" / name).write_text("{")
    [problem] = set(map(str, problems_of(office.town.path))) - set(map(str, before))
    assert problem.startswith(f"invoices/bank/{name}: ")
