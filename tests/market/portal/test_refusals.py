"""The catalogue of refusals against the source, and how a message is translated."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from market.portal import community_words
from market.portal.language import PORTAL
from market.portal.refusals import LONGEST_LINE, VALUE, translate_message
from market.service.health.moment import some_of
from market.service.health.work import BILLS
from market.translation import read_entries

ROOT = Path(__file__).parents[3]
CATALOGUE = read_entries(PORTAL / "refusals.de.po")
CHECKS = read_entries(PORTAL / "console" / "checks.de.po")

COVERED = (
    "market/billing/bank/*.py",
    "market/billing/invoicing/*.py",
    "market/billing/letters/*.py",
    "market/billing/pdf/logo.py",
    "market/billing/choices.py",
    "market/billing/customers.py",
    "market/billing/vat.py",
    "market/data/**/*.py",
    "market/grid/limits.py",
    "market/grid/operator.py",
    "market/grid/parsing.py",
    "market/office/**/*.py",
    "market/tariffs/*.py",
    "market/town/mail.py",
    "market/town/meter_enrolment.py",
    "market/town/readings/*.py",
    "wattloom/form.py",
    "wattloom/form_fields.py",
    "wattloom/yaml_form.py",
)
"""Modules whose refusals reach pages."""

QUOTED = ("chaincode/services/*.py", "chaincode/transactive/grid_limits.py")
"""Modules of which only some refusals do."""

NOT_COVERED = {
    "CellProblem",
    "Message",
    "NoHomeTable",
    "DocumentRefused",
    "ChangeRefused",
    "ApprovalRefused",
    "LogTampered",
    "Remedy",
    "AssertionError",
    "TypeError",
    "RuntimeError",
}
"""Refusals that carry their sentence and values or reach no page, and bugs."""

COMPOSED = (
    ", its name says X",
    "the homes' customers are X",
    "there is no X X",
    "X X, which no market",
    "X: X from X",
)
"""Parts of raised texts whose templates state what the values hold."""


@cache
def modules(patterns):
    files = [file for pattern in patterns for file in sorted(ROOT.glob(pattern))]
    return {file.relative_to(ROOT): ast.parse(file.read_text()) for file in files}


def texts_in(node):
    """Yield the strings below a node, with X for each value."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(each.value if isinstance(each, ast.Constant) else "X" for each in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Call) and getattr(node.func, "id", "") in NOT_COVERED):
        for child in ast.iter_child_nodes(node):
            yield from texts_in(child)


def is_refusal(node):
    if isinstance(node, ast.Assign):
        return any(getattr(each, "id", "") in ("problem", "remedy") for each in ast.walk(node.targets[0]))
    return isinstance(node, ast.Raise)


def test_every_raised_clause_has_its_german():
    clauses = {
        (str(file), clause)
        for file, tree in modules(COVERED).items()
        for node in filter(is_refusal, ast.walk(tree))
        for text in texts_in(node)
        for clause in re.split("; |\n", text)
        if len(re.findall(r"(?<![\w-])[a-z]{2,}\b", clause)) >= 3
        and not any(each in clause for each in COMPOSED)
    }
    assert len(clauses) > 300
    lacking = sorted(each for each in clauses if translate_message(each[1], "de") == each[1])
    assert not lacking, "add to market/portal/refusals.de.po:\n" + "\n".join(map(": ".join, lacking))


def test_every_health_check_has_its_german():
    texts = {*community_words.CHECKS.values()}
    for file in [*ROOT.glob("market/**/*.py"), *ROOT.glob("identity/service/*.py")]:
        if "at_home" in file.parts or not re.search(
            r"\b(CheckDefinition|Task)\(", source := file.read_text()
        ):
            continue
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("CheckDefinition", "Task"):
                part, *fixed = node.args
                name, *sentences = (getattr(each, "value", "") for each in fixed)
                texts |= {*sentences, *(each.value.value for each in node.keywords if each.arg == "does")}
                if name and isinstance(part, ast.Attribute):
                    texts.add(f"{part.attr.capitalize()}: {name.replace('_', ' ')}")
    clauses = {each for text in texts if text for each in text.split("; ")}
    assert len(clauses) > 150
    ends = {each: translate_message(each, "de").rpartition(": ")[2] for each in clauses}
    lacking = sorted(english for english, end in ends.items() if english.endswith(end))
    assert not lacking, "add to market/portal/console/checks.de.po:\n" + "\n".join(lacking)


def test_every_reason_for_a_void_session_has_its_german():
    source = "".join(file.read_text() for file in ROOT.glob("chaincode/transactive/*.py"))
    reasons = set(re.findall(r'void_session\(.*reason="(.+?)"', source))
    assert len(reasons) > 4
    assert reasons <= CHECKS.keys()


def test_every_note_of_an_invoice_run_has_its_german():
    [tree] = modules(("market/office/invoice_runs/report.py",)).values()
    [function] = [each for each in ast.walk(tree) if getattr(each, "name", "") == "duty_result"]
    texts = [text for statement in function.body[1:] for text in texts_in(statement)]
    notes = [each for each in texts if len(re.findall("[a-z]{2,}", each)) >= 3]
    assert len(notes) > 4
    assert [each for each in notes if translate_message(each, "de") == each] == []


@pytest.mark.parametrize(
    ("english", "german"),
    [
        ("2026-05: 10 invoices, 0 of them corrections", "2026-05: 10 Rechnungen, davon 0 Korrekturen"),
        ("2026-05: 21 invoices, 1 of them corrections", "2026-05: 21 Rechnungen, davon 1 Korrektur"),
        ("Power from the hills from 2026-05-31", "Power from the hills ab 2026-05-31"),
        (
            "bill, 2 times from 2026-06-02 08:00 on: it was too late; before that: no gateway answers",
            "Abrechnung, 2-mal seit 2026-06-02 08:00: es war zu spät; davor: kein Gateway antwortet",
        ),
        (
            f"for 2026-06-03: did not join: {some_of('abcdefg')}",
            "für den 2026-06-03: nicht beigetreten: a, b, c, d, e und 2 weitere",
        ),
        (
            f"no readings of {some_of('abcdefg')} on 2026-06-01",
            "keine Messwerte von a, b, c, d, e und 2 weitere am 2026-06-01",
        ),
    ],
)
def test_composed_findings_and_notes_of_the_journal_are_translated(english, german):
    assert translate_message(english, "de") == german


@pytest.mark.parametrize("days", range(1, 8))
def test_a_list_of_unbilled_days_is_translated_to_its_end(days):
    english = some_of([f"2026-06-0{day} (2 of 5 homes)" for day in range(1, days + 1)])
    german = (
        english.replace("of 5 homes", "von 5 Haushalten").replace("and", "und").replace("more", "weitere")
    )
    assert translate_message(f"not billed: {english}", "de") == f"nicht abgerechnet: {german}"


def test_no_translation_is_left_over():
    strings = {
        node.value
        for tree in (modules(COVERED) | modules(QUOTED)).values()
        for node in ast.walk(tree)
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    }
    source = "\n".join(strings).lower()

    def is_there(text):
        """Tell whether a text is in the source, whole or as up to three pieces."""
        words = re.split(r"(?<=\W)|(?=\W)", text.lower())
        for _ in range(3):
            cut = next(n for n in range(len(words), -1, -1) if "".join(words[:n]).strip() in source)
            words = words[cut:]
        return not words

    gone = [each for each in CATALOGUE if not all(map(is_there, VALUE.split(each)[::3]))]
    assert not gone, "remove from market/portal/refusals.de.po:\n" + "\n".join(gone)


def test_each_template_gives_its_own_translation_with_all_values():
    for english, german in (CHECKS | CATALOGUE).items():
        numbers = [number for number, _ in VALUE.findall(english)]
        assert numbers == [str(each) for each in range(len(numbers))], english
        assert {number for number, _ in VALUE.findall(german)} == set(numbers), english
        assert translate_message(VALUE.sub(r"V\1", english), "de") == VALUE.sub(r"V\1", german)
        assert set(re.findall(r"(?<!-)--[a-z-]+", english)) <= set(re.findall(r"--[a-z-]+", german)), english


@pytest.mark.parametrize(
    ("english", "german"),
    [
        (
            "may.csv, line 3, column Bezug kWh: 'is blank' is not a number; "
            "write a plain decimal such as 0.25",
            "may.csv, Zeile 3, Spalte Bezug kWh: 'is blank' ist keine Zahl; "
            "schreiben Sie eine einfache Dezimalzahl wie 0.25",
        ),
        (
            "invoice 1 of ann: nothing is left to collect: 4.80 is set off\n"
            "invoice 2 of bob: came back (AC04). "
            "The account is closed. Enter a new account, or confirm that this is cleared",
            "Rechnung 1 von ann: es ist nichts mehr einzuziehen: 4.80 ist verrechnet\n"
            "Rechnung 2 von bob: kam zurück (AC04). Das Konto ist aufgelöst. "
            "Tragen Sie ein neues Konto ein, oder bestätigen Sie, dass das geklärt ist",
        ),
        (
            "ann: the payment of invoice 7 waits: iban: is missing; enter the customer's account",
            "ann: die Zahlung der Rechnung 7 wartet: iban: fehlt; tragen Sie das Konto des Kunden ein",
        ),
        ("'{1} %(a)s \\1' is not a number", "'{1} %(a)s \\1' ist keine Zahl"),
        ("is new to us and to you; check the path", "is new to us and to you; prüfen Sie den Pfad"),
    ],
)
def test_clauses_and_places_are_translated_and_values_and_unknown_clauses_stay(english, german):
    assert (translate_message(english, "de"), translate_message(english, "en")) == (german, english)


def test_a_line_beyond_the_limit_stays_as_it_is_and_the_next_is_translated():
    long = "x" * LONGEST_LINE + " is not a number"
    assert translate_message(f"{long}\nis blank", "de") == f"{long}\nist leer"


def test_the_deadline_for_corrections_has_its_german():
    assert "Nach 60 Tagen" in translate_message(BILLS.affects, "de")
