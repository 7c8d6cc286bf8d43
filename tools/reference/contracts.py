"""The pages of the contracts: an index, and for each contract its functions, events, refusals and records."""

from collections.abc import Iterator
from functools import cache
from typing import Final

from chaincode.api.contract import Contract, Function
from chaincode.installed import CONTRACTS
from network.describing import docstrings
from network.describing.docstrings import Docstring
from network.describing.records import Writer
from reference.events import events_of
from reference.markdown import anchor, code, header, page, table
from reference.reasons import reason_table
from reference.records import INDEX, page_of, records_section, writer_for
from reference.refusals import refusal_table, refusals_of

INTRODUCTION: Final = """\
Each contract has a page with its functions, events, refusals and records. A function is called as
`contract:function`, and its argument is one record in canonical JSON. Unknown fields are refused.

A **transaction** may write, and is recorded in a block. A **query** reads committed state. A **timer** is
called only by the ledger. If a function lists roles, the caller's certificate must have one of them.
Otherwise any member may call it, unless its description says more."""

SOURCE: Final = "the installed contracts"

WIRE_FORMS: Final = """\
| type | on the wire |
| --- | --- |
| integer | JSON number without fraction or exponent |
| bytes | base64 |
| packed integers | base64 of signed 64-bit little-endian integers |
| page of X | `{"items": [X, ...], "bookmark": "..."}`; the bookmark asks for the next page |"""

LEDGER_REFUSALS: Final = (
    ("Every contract", "chaincode.api.errors"),
    ("The ledger, before any contract", "network.transactions"),
    ("Membership", "chaincode.registry.errors"),
    ("Proofs", "network.engine"),
)


def contract_pages() -> dict[str, str]:
    """Return the text of each page by its path."""
    return {INDEX: page(_index())} | {
        page_of(name): page(_contract(each)) for name, each in CONTRACTS.items()
    }


def _index() -> Iterator[str]:
    yield from header("Contracts", INTRODUCTION, source=SOURCE)
    rows = [(f"[{name}]({page_of(name)})", each.summary) for name, each in CONTRACTS.items()]
    yield from table(("contract", "what it does"), rows)
    yield from ("## Types", "", *WIRE_FORMS.splitlines(), "")
    yield from _refusals()
    yield from records_section(INDEX, "Shared records")


def _contract(contract: Contract) -> Iterator[str]:
    path = page_of(contract.name)
    writer = writer_for(path)
    see_also = f"[Contracts](../{INDEX}) explains the types and common refusals."
    yield from header(f"Functions of {contract.name}", f"{contract.summary}\n\n{see_also}", source=SOURCE)
    yield from ("## Functions", "")
    functions = list(contract.functions.values())
    rows = [
        (
            f"[{each.name}](#{anchor(_heading(contract, each))})",
            each.kind.value,
            ", ".join(each.roles) or _anybody(each),
            docstrings.parse(each.call).summary,
        )
        for each in functions
    ]
    yield from table(("function", "kind", "roles", "what it does"), rows)
    for function in functions:
        yield from _function(contract, function, writer)
    yield from _events(contract, writer)
    if contract.name != "registry":  # its refusals concern membership, and are on the index
        yield from ("## Refusals", "", *refusal_table(f"chaincode.{contract.name}.errors"))
    yield from records_section(path, "Records")


def _function(contract: Contract, function: Function, writer: Writer) -> Iterator[str]:
    told = docstrings.parse(function.call)
    yield from (f"### {_heading(contract, function)}", "", told.prose, "")
    yield f"- takes {writer.name_of(function.argument) if function.argument else 'nothing'}"
    yield f"- returns {writer.name_of(function.result) if function.result else 'nothing'}"
    yield from (f"- refuses with {refusal}" for refusal in _refused(told))
    yield ""


def _refused(told: Docstring) -> Iterator[str]:
    codes = _codes()
    for names, text in told.sections.get("Raises", []):
        found = ", ".join(code(codes[name.strip()]) for name in names.split(","))
        yield f"{found}: {text}"


def _events(contract: Contract, writer: Writer) -> Iterator[str]:
    rows = [
        (code(name), writer.name_of(payload), _sentence(payload))
        for name, payload in events_of(contract.name)
    ]
    if rows:
        yield from ("## Events", "", *table(("event", "payload", "what it says"), rows))


def _refusals() -> Iterator[str]:
    yield from ("## Refusals of the ledger", "")
    yield (
        "A refusal's code is stable and stands on the ledger with its details; the sentence is for people "
        "and may change. A bug has the code `INTERNAL`; the node's log alone says more."
    )
    yield ""
    for title, module in LEDGER_REFUSALS:
        yield from (f"### {title}", "", *refusal_table(module))
    yield from (
        "### Reasons",
        "",
        "The detail `reason` of `CERTIFICATE_REFUSED` and `SIGNATURE_REFUSED`:",
        "",
    )
    yield from reason_table()


@cache
def _codes() -> dict[str, str]:
    """Return the code of every refusal, by the name of its class."""
    modules = [
        *(module for _, module in LEDGER_REFUSALS),
        *(f"chaincode.{name}.errors" for name in CONTRACTS),
    ]
    return {each.__name__: each.code for module in modules for each in refusals_of(module)}


def _heading(contract: Contract, function: Function) -> str:
    return f"{contract.name}:{function.name}"


def _sentence(payload: type) -> str:
    said = docstrings.parse(payload).summary.removeprefix("Event: ")
    return said[0].upper() + said[1:]


def _anybody(function: Function) -> str:
    return "the ledger" if function.kind.value == "timer" else "any member"
