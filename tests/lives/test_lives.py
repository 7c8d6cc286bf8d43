"""A few random lives of each kind of market. `make search` lives more of them, with new seeds."""

import ast
import sys
from pathlib import Path

import pytest

from tests.lives.life import KINDS
from tests.lives.machine import live
from tests.lives.story import as_test
from tests.support.searches import seeds

STEPS = 50


@pytest.mark.parametrize("seed", seeds(4, first=1))
@pytest.mark.parametrize("kind", KINDS)
def test_a_random_life_agrees_with_the_model(kind, seed):
    result = live(len(KINDS) * seed + KINDS.index(kind), steps=STEPS, kinds=[kind])
    assert result.failure is None, as_test(result)
    assert result.story[-1].action == "end"


def test_the_model_imports_nothing_of_wattloom():
    files = Path(__file__).with_name("model").glob("*.py")
    nodes = [node for file in files for node in ast.walk(ast.parse(file.read_text()))]
    modules = {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
    modules |= {name.name for node in nodes if isinstance(node, ast.Import) for name in node.names}
    others = {each for each in modules if each.partition(".")[0] not in sys.stdlib_module_names}
    assert others == {f"tests.lives.model.{name}" for name in ("bank", "prices", "street")}
