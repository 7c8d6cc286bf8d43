"""The source builds its messages so that a page can translate them whole."""

import ast
import re

import pytest

from tests.market.portal.message_sources import (
    ROOT,
    builds_message,
    called_name,
    message_calls,
    parsed,
    sentence_of,
    values_of,
)

SHOWN_ON_PAGES = (
    "market/billing/bank/*.py",
    "market/billing/invoicing/*.py",
    "market/billing/letters/*.py",
    "market/billing/pdf/logo.py",
    "market/tariffs/choices.py",
    "market/billing/customers.py",
    "market/billing/vat.py",
    "market/meter_files/**/*.py",
    "market/grid/limits.py",
    "market/grid/operator.py",
    "market/grid/parsing.py",
    "market/office/**/*.py",
    "market/tariffs/*.py",
    "market/office/mail.py",
    "market/readings/meter_enrolment.py",
    "market/readings/*.py",
    "wattloom/form.py",
    "wattloom/form_fields.py",
    "wattloom/yaml_form.py",
)
"""The modules whose errors reach pages."""

TAKE_SENTENCES = {"Remedy", "CellProblem", "NoHomeTable"}
BUGS = {"AssertionError", "NotImplementedError", "RuntimeError", "TypeError"}
PROSE = re.compile(r"(?<![\w-])[a-z]{2,} [a-z]+ [a-z]{2,}\b")


def place_of(file, node):
    return f"{file.relative_to(ROOT)}:{node.lineno}"


def finished_texts(node):
    """Yield the English texts below a node that are not the sentence of a message."""
    if isinstance(node, ast.Constant) and isinstance(node.value, str) and PROSE.search(node.value):
        yield node
    elif not builds_message(node) and called_name(node) not in TAKE_SENTENCES | BUGS:
        for child in ast.iter_child_nodes(node):
            yield from finished_texts(child)


def test_each_message_gets_exactly_the_values_that_its_sentence_names():
    wrong = []
    for file, call in message_calls():
        given = {keyword.arg for keyword in values_of(call)}
        if not isinstance(sentence_of(call), ast.Constant) or None in given:
            continue
        sentence = sentence_of(call).value
        named = set(re.findall(r"%\((\w+)\)s", sentence))
        has_stray_percent = "%" in re.sub(r"%\(\w+\)s|%%", "", sentence)
        if named != given or (given and has_stray_percent) or (not given and "%%" in sentence):
            wrong.append(place_of(file, call))
    assert wrong == []


def test_no_message_has_english_in_a_value_or_a_value_in_its_sentence():
    wrong = []
    for file, call in message_calls():
        if isinstance(sentence_of(call), ast.JoinedStr | ast.BinOp | ast.IfExp):
            wrong.append(place_of(file, call))
        for keyword in call.keywords:
            wrong += [place_of(file, text) for text in finished_texts(keyword.value)]
    assert wrong == []


@pytest.mark.parametrize("pattern", SHOWN_ON_PAGES)
def test_errors_that_reach_pages_are_raised_with_messages(pattern):
    files = sorted(ROOT.glob(pattern))
    assert files
    finished = [
        place_of(file, text)
        for file in files
        for node in ast.walk(parsed(file))
        if isinstance(node, ast.Raise)
        for text in finished_texts(node)
    ]
    assert finished == []
