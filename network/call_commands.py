"""`wattloom submit`, `query`, `account` and `history`: call any function of any contract."""

import json
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any, NamedTuple

import msgspec
import typer

from chaincode.accounts.records import Account, Party
from chaincode.api.contract import Kind
from chaincode.api.records import MalformedRecord, Record, decode
from chaincode.api.state import MAX_PAGE, Change
from chaincode.governance.messages import CastVote, ProposalNumber, ProposalView, Propose, Status
from chaincode.registry.membership import claimed_organisation
from identity.parsing import parse
from network.client import Client, ClientError, CommitUnknown, Receipt, whole
from network.consortium.parameter_votes import explain, prepare_proposal
from network.describing.arguments import as_argument, read_object
from network.describing.examples import example
from network.describing.functions import (
    explain_function,
    explain_schema,
    find_function,
    installed_contracts,
    list_functions,
    tomorrow_s,
)
from network.describing.private_values import as_argument_with_private_values, require_no_private_fields
from network.describing.results import readable, show_result
from network.ledger_options import LedgerOptions, with_ledger
from network.transactions import MAX_TRANSACTION_BYTES
from wattloom.terminal import AsJson, Commands, fail, show_table, warn

submit_app = Commands("submit")
query_app = Commands("query")
account_app = Commands("account")
history_app = Commands("history")

FunctionName = Annotated[
    str | None,
    typer.Argument(
        metavar="FUNCTION",
        help="Function as CONTRACT:NAME, such as the transaction accounts:transfer or the query "
        "accounts:total. Default: list all functions.",
    ),
]
Argument = Annotated[
    str | None,
    typer.Argument(
        metavar="JSON",
        help="Argument of the function: JSON text, a file such as @transfer.json, or - for standard input. "
        "Default: explain the function's fields, with an example.",
    ),
]


@submit_app.command()
@with_ledger
def submit(
    ledger: LedgerOptions,
    function: FunctionName = None,
    argument: Argument = None,
    with_events: Annotated[
        bool, typer.Option("--events", help="Also show the transaction ID, the block and the events.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Submit a transaction to a contract, and show its result once it is committed."""
    name, given, result_type, written = _call(Kind.TRANSACTION, function, argument)
    with ledger.client() as client:
        _explain_if_incomplete(client, name, given)
        if given and name.partition(":")[0] not in installed_contracts():
            require_no_private_fields(name, client.describe().contracts)
        if isinstance(given, Propose):
            given = prepare_proposal(client, given, written["action"])
        if isinstance(given, CastVote):
            _explain_proposal(client, given.number)
        try:
            done = client.submit(name, given)
        except CommitUnknown as unknown:
            fail(
                f"{unknown}. The ledger may have executed it, or may still do so: look for its effect once "
                "the ledger makes blocks again. Repeating this command could execute it twice",
                exit_code=unknown.exit_code,
            )
        if name == "governance:propose":
            _explain_proposal(client, json.loads(done.data)["number"])
        if name == "governance:vote":
            _warn_if_failed(json.loads(done.data))
        events = _events(client, done) if with_events else []
    if not with_events:
        _show(done.data, result_type, as_json=as_json, empty="done")
        return
    place = {"tx_id": done.tx_id, "height": done.height, "block_time_s": done.block_time_s}
    if as_json:
        typer.echo(json.dumps({"result": json.loads(done.data), **place, "events": events}))
        return
    _show(done.data, result_type, as_json=False, empty="done")
    show_result(place)
    show_table(("event", "payload"), [(each["event"], readable("", each["payload"])[1]) for each in events])


@query_app.command()
@with_ledger
def query(
    ledger: LedgerOptions, function: FunctionName = None, argument: Argument = None, as_json: AsJson = False
) -> None:
    """Query a contract, and show its answer."""
    name, given, result_type, _ = _call(Kind.QUERY, function, argument)
    with ledger.client() as client:
        _explain_if_incomplete(client, name, given)
        found = client.evaluate(name, given, msgspec.Raw)
        _show(bytes(found), result_type, as_json=as_json, empty="nothing")
        if name == "governance:read_proposal" and isinstance(given, ProposalNumber):
            _explain_proposal(client, given.number)
        if name == "governance:list_proposals":
            for proposal in json.loads(bytes(found))["items"]:
                _explain_proposal(client, proposal["number"])


@account_app.command()
@with_ledger
def account(
    ledger: LedgerOptions,
    party: Annotated[
        str | None,
        typer.Argument(
            help="Owner of the account, such as north.ann. Only auditors and settlement agents may see the "
            "accounts of others. Default: the member of --as."
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show an account's balance, credit limit, and free, locked and held funds."""
    certificate = ledger.identity().certificate
    party_id = party or parse(certificate).common_name
    if "." not in party_id:
        party_id = f"{claimed_organisation(certificate)}.{party_id}"
    asked = as_argument({"party_id": party_id}, Party, at_s=tomorrow_s())
    with ledger.client() as client:
        found = client.evaluate("accounts:statement", asked, Account)
    facts = {
        "party_id": found.party_id,
        "balance_nano": found.balance_nano,
        "credit_nano": found.credit_limit_nano,
        "free_nano": found.free_nano,
        "locked_nano": found.locked_nano,
        "held_nano": found.held_nano,
    }
    if as_json:
        typer.echo(json.dumps(facts))
    else:
        show_result(facts)


@history_app.command()
@with_ledger
def history(
    ledger: LedgerOptions,
    record: Annotated[
        str, typer.Argument(metavar="CONTRACT:KEY", help="A plug-in's record, such as assets:asset/pv-1.")
    ],
    limit: Annotated[int, typer.Option(min=1, max=MAX_PAGE, help="Most changes to show.")] = 20,
    bookmark: Annotated[
        str,
        typer.Option(
            help="Bookmark that the previous page has printed, such as 99999952888999999999. Default: the "
            "newest page."
        ),
    ] = "",
    as_json: AsJson = False,
) -> None:
    """Show how a plug-in's record has changed, newest first."""
    contract, _, key = record.partition(":")
    if not key:
        fail("name the record as CONTRACT:KEY, such as assets:asset/pv-1")
    with ledger.client() as client:
        page = client.history(contract, key, limit=limit, bookmark=bookmark)
    if as_json:
        typer.echo(msgspec.json.encode(page))
        return
    for change in page.items:
        show_result(_facts_of(change))
        typer.echo()
    if page.bookmark:
        typer.echo(f"For older changes, add --bookmark {page.bookmark}")
    elif not page.items:
        typer.echo(f"{record} has never been written")


def _facts_of(change: Change[Any]) -> dict[str, Any]:
    if change.is_carried_over:
        origin = {"origin": "carried over from an earlier ledger, which has the changes before this"}
        value = "no record" if change.value is None else change.value
    else:
        origin = {"function": change.function, "caller": change.caller or "timer", "tx_id": change.tx_id}
        value = "deleted" if change.value is None else change.value
    return {"height": change.height, "time_s": change.time_s, **origin, "value": value}


def _explain_proposal(client: Client, number: int) -> None:
    """Show a proposal's old and new values. This must not fail the command, whose own call reports errors."""
    with suppress(ClientError):
        asked = ProposalNumber(number=number)
        view = client.evaluate("governance:read_proposal", asked, whole(ProposalView))
        explain(client, view.proposal).show()


def _warn_if_failed(proposal: dict[str, Any]) -> None:
    if proposal["status"] == Status.FAILED:
        warn(
            f"proposal {proposal['number']} has passed, but could not be carried out: {proposal['failure']}. "
            "It has changed nothing; propose the action again to see the full reason"
        )


class _Call(NamedTuple):
    """A call of a function; `written` is the user's JSON, without the defaults that `argument` has."""

    name: str
    argument: Record | dict[str, Any] | None
    result_type: Any
    written: dict[str, Any]


def _call(kind: Kind, name: str | None, text: str | None) -> _Call:
    """Return the call that a command asks for; print help and exit if its parts are missing."""
    if name is None or ":" not in name:
        list_functions(kind, name)
        raise typer.Exit
    function = find_function(name, kind)
    given = None if text is None else read_object(_read(text))
    if function is None:
        return _Call(name, given, None, given or {})  # only the ledger knows the contract
    record = function.argument
    if record is None:
        if given:
            fail(f"{name} takes no argument: leave the JSON out")
        return _Call(name, None, function.result, {})
    if not issubclass(record, Record):
        return _Call(name, given, function.result, given or {})
    if given is None and example(record, at_s=0):
        explain_function(name, function)
        raise typer.Exit
    convert = as_argument_with_private_values if kind is Kind.TRANSACTION else as_argument
    return _Call(name, convert(given or {}, record, at_s=tomorrow_s()), function.result, given or {})


def _explain_if_incomplete(client: Client, name: str, given: object) -> None:
    """Show a function's fields and exit, if it needs an argument and only the ledger knows its contract."""
    if given is None and name.partition(":")[0] not in installed_contracts():
        for contract in client.describe().contracts:
            for function in contract["functions"]:
                if function["name"] == name and function["argument"] is not None:
                    explain_schema(function, contract["$defs"])
                    fail(f"{name} needs a JSON object with these fields as its argument")


def _read(text: str) -> bytes:
    """Read JSON from the argument, a file (`@name`) or standard input (`-`), up to the size limit."""
    limit = MAX_TRANSACTION_BYTES + 1
    if text == "-":
        return typer.get_binary_stream("stdin").read(limit)
    if text.startswith("@"):
        with Path(text[1:]).open("rb") as file:
            return file.read(limit)
    return text.encode()


def _show(data: bytes, kind: Any, *, as_json: bool, empty: str) -> None:  # noqa: ANN401 - as in `Function`
    if as_json:
        typer.echo(data)
        return
    result = json.loads(data)
    with suppress(MalformedRecord):  # a ledger with later rules may return more fields
        result = msgspec.to_builtins(decode(data, kind or dict), enc_hook=list)
    show_result(result, empty=empty)


def _events(client: Client, done: Receipt[None]) -> list[dict[str, Any]]:
    """Return a committed transaction's events; warn and return none if they cannot be read.

    A home gets neither results nor transaction IDs, so it is shown all of the block's events that it gets.
    """
    try:
        events = list(client.events(done.height, to_height=done.height))
        is_home = False
        if events and not any(each.tx_id for each in events):
            [block] = client.blocks(done.height, to_height=done.height)
            is_home = not block.results
        return [
            {"event": f"{each.contract}:{each.name}", "payload": json.loads(each.payload)}
            for each in events
            if is_home or each.tx_id == done.tx_id
        ]
    except ClientError as error:
        warn(f"{done.tx_id} is in block {done.height}, but its events could not be read: {error}")
        return []
