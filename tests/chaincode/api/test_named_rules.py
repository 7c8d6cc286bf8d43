"""Code names each change of the rules, so that `chaincode/api/versions.py` lists them all."""

import ast
import re
from itertools import pairwise
from pathlib import Path

import pytest

from chaincode.api import versions
from tests.distribution.sources import ROOMS

ROOT = Path(__file__).parents[3]
NAME_OF_VERSION = re.compile(r"(^|[._])(rules|rules[._]version|NEWEST_RULES)$")


def bare_comparisons(source):
    """Return the numbers of the lines that compare a version of the rules with a number."""
    return [
        node.lineno
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Compare)
        and any(NAME_OF_VERSION.search(ast.unparse(side)) for side in (node.left, *node.comparators))
        and any(map(is_number, (node.left, *node.comparators)))
    ]


def is_number(node):
    if isinstance(node, ast.IfExp):
        return is_number(node.body) or is_number(node.orelse)
    if isinstance(node, ast.Tuple | ast.Set | ast.List):
        return any(map(is_number, node.elts))
    return isinstance(node, ast.Constant) and isinstance(node.value, int)


@pytest.mark.parametrize(
    ("source", "lines"),
    [
        ("ctx.rules_version >= 3", [1]),
        ("2 < (await client.describe()).rules_version", [1]),
        ("facts.rules.version in (1, 2)", [1]),
        ("rules < (3 if is_signed else 2)", [1]),
        ("ctx.rules_version >= GAINS_CAPPED", []),
        ("bill.version > 1", []),
    ],
)
def test_a_comparison_of_the_rules_with_a_number_is_found(source, lines):
    assert bare_comparisons(source) == lines


def test_no_source_file_compares_the_version_of_the_rules_with_a_number():
    sources = {file: file.read_text() for package in ROOMS for file in (ROOT / package).rglob("*.py")}
    found = [
        f"{file.relative_to(ROOT)}:{line}"
        for file, source in sources.items()
        if re.search(r"rules(\.version|_version| [<>=!]| in )|NEWEST_RULES", source)
        for line in bare_comparisons(source)
    ]
    assert found == [], "compare with a constant of chaincode/api/versions.py"


def test_each_named_change_is_described_and_stands_in_the_order_of_versions():
    body = ast.parse(Path(versions.__file__).read_text()).body
    changes = [
        (node.target.id, node.value.value, following)
        for node, following in pairwise(body)
        if isinstance(node, ast.AnnAssign) and is_number(node.value) and node.target.id != "NEWEST_RULES"
    ]
    assert [name for name, _, following in changes if not isinstance(following, ast.Expr)] == []
    numbers = [version for _, version, _ in changes]
    assert numbers == sorted(numbers)
    assert 2 <= numbers[0] <= numbers[-1] <= versions.NEWEST_RULES
