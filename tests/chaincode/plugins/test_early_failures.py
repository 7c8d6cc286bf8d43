"""An author's own test shows a timer's slip, a wrong result, and the value that makes calls slow."""

import pytest

from chaincode.api.errors import InvalidValue
from chaincode.testing import MemoryLedger, NotDeterministic
from tests.chaincode.plugins.samples import ANN, plugin

ANSWER = """
class Answer(Record, frozen=True, kw_only=True):
    wh: EnergyWh
class Longer(Answer, frozen=True, kw_only=True):
    note: str = ""
@shop.transaction()
def answer(ctx) -> {}: return {}
"""


def test_a_timer_is_tried_on_the_state_in_which_it_fires_and_a_reload_is_logged(tmp_path, caplog):
    top = """
NUMBERS = itertools.count()
@shop.transaction()
def bid(ctx): ctx.state.put(f'bid/{next(NUMBERS)}', Box(value='the farm'))
"""
    timer = (
        "for _, best in ctx.state.range(Box, 'bid'): ctx.state.put('won', Box(value=f'{best.value.title}'))"
    )
    body = "ctx.schedule(ctx.block_time_s + 60, 'later', Lot())"
    ledger = MemoryLedger([plugin(tmp_path, body, top=top, timer=timer)], trial=True)
    ledger.submit(ANN, "shop:run")
    ledger.submit(ANN, "shop:bid")
    with pytest.raises(NotDeterministic, match=r"shop:later ran twice.*memory address"):
        ledger.advance_to(ledger.time_s + 61)
    assert ledger.height == 2
    assert caplog.text.count("NUMBERS cannot be compared") == 1


def ledger_answering(folder, declared, result):
    ledger = MemoryLedger([])
    ledger.upgrade(plugin(folder, "pass", top=ANSWER.format(declared, result)))
    return ledger


@pytest.mark.parametrize(
    ("declared", "result"),
    [
        *(("Answer", result) for result in ("Answer(wh=3.5)", "Answer(wh='seven')", "None", "Longer(wh=-1)")),
        ("Answer | None", "Lot()"),
    ],
)
def test_a_result_that_does_not_fit_its_declaration_is_refused(tmp_path, declared, result):
    with pytest.raises(InvalidValue, match="invalid result"):
        ledger_answering(tmp_path, declared, result).submit(ANN, "shop:answer")


@pytest.mark.parametrize(
    ("declared", "result"), [("Answer | None", "None"), ("Answer", "Longer(wh=1)"), ("Record", "Lot()")]
)
def test_a_subclass_and_a_declared_none_are_valid_results(tmp_path, declared, result):
    assert ledger_answering(tmp_path, declared, result).submit(ANN, "shop:answer").startswith(b"{")


def test_a_version_from_rules_6_keeps_its_results(tmp_path):
    ledger = MemoryLedger([], rules_version=6)
    ledger.upgrade(plugin(tmp_path, "return Lot(energy_wh=3.5)"))
    ledger.upgrade(rules_version=7)
    assert ledger.submit(ANN, "shop:run") == b'{"energy_wh":3.5}'


@pytest.mark.parametrize("as_node", [True, False])
@pytest.mark.parametrize(
    ("top", "body", "named"),
    [
        ("import logging\nLOG = logging.getLogger('shop')", "LOG.debug('run')", ".LOG cannot be compared"),
        ("class Day(enum.Flag):\n    A = 1\n    B = 2", "Day.A | Day.B", ".Day"),
        ("SEEN = {'a': []}", "SEEN['a'].append(1)", ".SEEN"),
        ("SEEN = {'a': 1}", "SEEN.clear()", ".SEEN"),
        ("COUNT = 0", "global COUNT\nCOUNT += 1", ".COUNT"),
        ("class Total:\n    wh = 0", "Total.wh += 1", ".Total"),
        ("", "pass", "nothing"),
    ],
)
def test_the_value_that_makes_the_modules_load_again_is_named(tmp_path, top, body, named, as_node):
    shop = plugin(tmp_path, f"{body}\nTABLE[1]", top=f"TABLE = {{1: [2]}}\n{top}", as_node=as_node)
    ledger = MemoryLedger([shop])
    ledger.submit(ANN, "shop:run")
    assert ledger.reloads.get("shop", "nothing").endswith(named)
