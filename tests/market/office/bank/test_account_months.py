"""Random months: the service and a model agree on each balance, and on all that is asked and paid out.

After each event, the documents, the orders in the bank files, the open amounts and the balances must be the
model's. On its day of issue, each document's stored balance, e-mail and run summary must agree with them too,
and no document may ask for more than the balance that it prints. A failure's output lists the events.
"""

import ast
import random
import sys
from pathlib import Path

import pytest

from tests.market.office.bank import account_model
from tests.market.office.bank.account_events import EVENTS, Months
from tests.support import searches

SEED, STEPS = 17, 80


def test_the_model_imports_only_the_standard_library():
    nodes = list(ast.walk(ast.parse(Path(account_model.__file__).read_text())))
    names = {each.name for node in nodes if isinstance(node, ast.Import) for each in node.names}
    names |= {"." * node.level + (node.module or "") for node in nodes if isinstance(node, ast.ImportFrom)}
    assert names
    assert names <= sys.stdlib_module_names - {"importlib"}


@pytest.mark.long
async def test_months_with_every_event_come_out_as_the_model_says(tmp_path):
    months = Months(tmp_path, random.Random(SEED).choice)
    async with months.stack:
        await months.begin()
        for step in range(2 * STEPS):
            if step < STEPS or months.done.keys() != EVENTS.keys():
                await months.step()
        await months.end()
    assert months.done.keys() == EVENTS.keys(), "choose a seed that draws each event"


@pytest.mark.long
@pytest.mark.parametrize("seed", searches.seeds(6))
async def test_random_months_come_out_as_the_model_says(tmp_path, seed):
    months = Months(tmp_path, random.Random(seed).choice)
    async with months.stack:
        await months.begin()
        for _ in range(STEPS):
            await months.step()
        await months.end()


@pytest.mark.long
async def test_two_paid_invoices_that_one_run_corrects_are_both_refunded_whole(tmp_path):
    months = Months(tmp_path, lambda options: options[-1])
    async with months.stack:
        await months.begin()
        await months.serve(35, away=34)
        await months.statement(None, ["paid"])
        await months.lower_readings_in_an_earlier_month("ann")
    corrections = [each for each in months.model.documents if each.kind == "correction"]
    assert [each.month.month for each in corrections] == [10, 11]
    assert [each.due for each in corrections] == [each.cents for each in corrections]
