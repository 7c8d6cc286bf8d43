"""The source files that build messages, and the fixed texts that pages look up whole."""

import ast
import re
from functools import cache
from pathlib import Path

from babel.messages.extract import extract_python

import market
from chaincode import installed
from market.service.health.checks import PROBES
from wattloom.health import Part

ROOT = Path(market.__file__).parents[1]

DEFINITIONS = ("CheckDefinition", "Task")


@cache
def sources():
    folders = ("identity", "market", "network", "wattloom")
    return {file: file.read_text("utf-8") for folder in folders for file in (ROOT / folder).rglob("*.py")}


@cache
def parsed(file):
    return ast.parse(sources()[file])


@cache
def errors_with_sentences():
    """Return the names of the errors that take a sentence, and of their subclasses without a constructor."""
    error_class = re.compile(r"^class (\w+)\(([\w, ]+)\):\n((?:(?: .*)?\n)*)", re.MULTILINE)
    bases = [
        (name, set(parents.split(", ")))
        for text in sources().values()
        for name, parents, body in error_class.findall(text)
        if "def __init__" not in body
    ]
    names = {"TranslatedError", "WrongField"}
    while subclasses := {name for name, parents in bases if parents & names} - names:
        names |= subclasses
    return names


@cache
def modules_with_messages():
    words = re.compile(rf"from wattloom.messages import|({'|'.join(errors_with_sentences())})\(")
    return [file for file, text in sources().items() if words.search(text)]


def called_name(node):
    return getattr(node.func, "id", "") if isinstance(node, ast.Call) else ""


def sentence_of(call):
    """Return the argument that is a call's sentence; that of `WrongField` follows the field's name."""
    arguments = call.args[1:] if called_name(call) == "WrongField" else call.args
    return arguments[0] if arguments else None


def values_of(call):
    """Return the keywords that are the values of a call's sentence."""
    own = {"remedy", "other"} if called_name(call) == "WrongField" else {"remedy"}
    return [keyword for keyword in call.keywords if keyword.arg not in own]


def has_literal_sentence(call):
    return isinstance(sentence_of(call), ast.Constant)


def builds_message(node):
    """Tell whether a node calls `Message`, or gives an error the arguments of a message."""
    if called_name(node) in errors_with_sentences():
        return has_literal_sentence(node) or bool(node.args and values_of(node))
    return called_name(node) == "Message"


@cache
def calls_in_modules_with_messages():
    nodes = ((file, node) for file in modules_with_messages() for node in ast.walk(parsed(file)))
    return [(file, node) for file, node in nodes if isinstance(node, ast.Call)]


def message_calls():
    """Return each call that builds a message, with its file."""
    return [(file, call) for file, call in calls_in_modules_with_messages() if builds_message(call)]


def literal_sentences():
    """Return the sentences of all messages, errors and remedies."""
    calls = (call for _, call in calls_in_modules_with_messages() if has_literal_sentence(call))
    return {
        sentence_of(call).value for call in calls if builds_message(call) or called_name(call) == "Remedy"
    }


@cache
def modules_with_checks():
    """Return the modules that define health checks; no page shows those of a meter's own process."""
    defines = re.compile(rf"\b({'|'.join(DEFINITIONS)})\(")
    return [file for file, text in sources().items() if defines.search(text) and file.stem != "meter_process"]


@cache
def check_definitions():
    """Return each call that defines a health check, with its file."""
    nodes = ((file, node) for file in modules_with_checks() for node in ast.walk(parsed(file)))
    calls = ((file, node) for file, node in nodes if isinstance(node, ast.Call))
    return [(file, call) for file, call in calls if getattr(call.func, "id", "") in DEFINITIONS]


def texts_of_checks():
    """Return whom each check affects, its remedies, and what each task does."""
    texts = set()
    for file in modules_with_checks():
        with file.open("rb") as source:
            for _, function, arguments, _ in extract_python(source, (*DEFINITIONS, "later"), (), {}):
                if function == "later":
                    texts.add(arguments)
                elif isinstance(arguments, tuple):  # otherwise the name is only a type
                    texts.update(arguments[2:])
    return texts - {None}


def names_of_checks():
    """Return the headings of checks, such as `Market: bank files`."""
    names = {(Part.MARKET, f"{probe}_checks") for probe in (*PROBES, "work")}
    names |= {(Part.MARKET, "declaring"), (Part.PORTAL, "declaring")}
    names |= {(part, "disk") for part in Part if part is not Part.PORTAL}
    for _, call in check_definitions():
        part, name = call.args[:2]
        if isinstance(part, ast.Attribute) and isinstance(name, ast.Constant):
            names.add((Part[part.attr], name.value))
    return {f"{part.capitalize()}: {name.replace('_', ' ')}" for part, name in names}


def texts_of_ledger():
    """Return the contracts' summaries, and their fixed reasons for a void or a missed session."""
    source = "".join(file.read_text("utf-8") for file in ROOT.glob("chaincode/transactive/*.py"))
    void = re.findall(r'void_session\(.*reason="(.+?)"', source)
    chosen = re.findall(r'(?:reason =|return) "([a-z-]+)" if .* else "([a-z-]+)"', source)
    missed = re.findall(r'CannotEnter\(reason="(.+?)"', source)
    assert min(map(len, (void, chosen, missed))) > 0
    summaries = [contract.summary for contract in installed.CONTRACTS.values()]
    return {*void, *(reason for pair in chosen for reason in pair), *missed, *summaries}


def descriptions_of_fields():
    """Return what the fields of tariffs and customers expect, which their errors quote."""
    patterns = ("market/tariffs/*.py", "market/billing/customers.py", "market/home_app/alone/tariff.py")
    files = (file for pattern in patterns for file in ROOT.glob(pattern))
    nodes = (node for file in files for node in ast.walk(parsed(file)))
    calls = (node for node in nodes if isinstance(node, ast.Call) and ast.unparse(node.func).endswith("Meta"))
    stated = (each.value for call in calls for each in call.keywords if each.arg == "description")
    return {each.value for each in stated if isinstance(each, ast.Constant)}
