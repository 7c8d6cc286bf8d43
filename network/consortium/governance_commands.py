"""The commands of `wattloom network` by which members vote, and see which nodes are ready for an upgrade.

Each command imports the client by itself: the other commands of `wattloom network` need not wait for it.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Annotated

import msgspec
import typer

from network.consortium.errors import ProposalMalformed
from network.consortium.layout import NetworkFolder
from wattloom.terminal import AsJson, fail, show_json, show_table, tell, warn

if TYPE_CHECKING:
    from chaincode.governance.messages import Proposal

Network = Annotated[Path, typer.Argument(help="Folder of the network, such as valley.")]
UNITS_S = {"m": 60, "h": 3_600, "d": 86_400}
MAX_RULES, MAX_NUMBER = 10**6, 10**9

Number = Annotated[int, typer.Argument(min=1, max=MAX_NUMBER, help="Number of the proposal, such as 1.")]
As = Annotated[
    str,
    typer.Option(
        "--as", metavar="ORGANISATION", help="Organisation whose administrator signs, such as north."
    ),
]


def readiness_command(
    network: Network,
    rules: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=MAX_RULES,
            help="Version of the rules to check for, such as 2. Default: the version that a vote has "
            "planned, else the newest known.",
        ),
    ] = None,
    declare: Annotated[
        bool,
        typer.Option(
            "--declare",
            help="Declare on the ledger which rules an organisation's validators support. An upgrade needs "
            "this.",
        ),
    ] = False,
    as_json: AsJson = False,
    accept: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CONTRACT",
            help="New contract to accept although it cannot be tried, or uses a clock or random numbers, "
            "such as board. Default: none.",
        ),
    ] = None,
) -> None:
    """Check which versions of the rules each node and each member's market supports, before an upgrade.

    The exit code is 1 unless every validator in this folder is ready. Markets only cause warnings.
    """
    from network.consortium.markets import market_row, market_warnings
    from network.consortium.readiness import declare_software, network_readiness, readiness_row

    with answered():
        folder = NetworkFolder.open(network)
        for sentence in declare_software(folder, accept or ()) if declare else ():
            tell(sentence)
        found = network_readiness(folder, rules, accept or ())
    if as_json:
        typer.echo(msgspec.json.format(msgspec.json.encode(found)).decode())
    else:
        needed = ", ".join([str(found.rules), *(f"{name} {at}" for name, at in found.plugins.items())])
        asked = f"ready for {needed}" if found.rules else "ready"
        columns = ("node", "kind", "software", "in force", "known", asked)
        show_table(columns, map(readiness_row, found.nodes))
        for node in found.nodes:
            if node.reason:
                typer.echo(f"{node.node} stopped by itself: {node.reason}")
        if found.planned:
            own = "".join(f", {name} {version}" for name, version in found.planned.plugins.items())
            height = found.planned.from_height
            typer.echo(f"planned: rules {found.planned.version}{own} from height {height} on")
        if found.support:
            votes = f"{found.support.votes} of {found.support.needed} votes needed"
            typer.echo(f"declared by {', '.join(found.support.organisations) or 'nobody'}: {votes}")
        if found.markets:
            heads = ("market", "program", "software", "newest rules", f"ready for {found.rules}")
            show_table(heads, map(market_row, found.markets))
    for sentence in [*found.differences, *found.findings, *market_warnings(found.markets, found.rules)]:
        warn(sentence)
    for name in found.elsewhere:
        tell(f"note: {name} was not asked, its folder is not in {network}")
    if not any(node.validator for node in found.nodes):
        warn(f"no validator was asked: {network} holds only observers; run this on a validator's machine")
    raise typer.Exit(0 if found.is_ready else 1)


def proposals_command(network: Network, as_json: AsJson = False) -> None:
    """List the proposals, their votes and their outcomes."""
    from network.consortium.governance import all_proposals, member_client, proposal_row
    from network.consortium.parameter_votes import explain

    with answered():
        folder = NetworkFolder.open(network)
        with member_client(folder) as client:
            found = all_proposals(client)
            genesis = folder.genesis().params
            explanations = [explain(client, view.proposal, genesis) for view in found]
    if as_json:
        show_json(
            [
                msgspec.structs.asdict(view) | {"changes": each.changes, "warnings": each.warnings}
                for view, each in zip(found, explanations, strict=True)
            ]
        )
        return
    columns = ("number", "state", "votes", "by", "what", "ends (UTC)")
    show_table(columns, map(proposal_row, found))
    for explanation in explanations:
        explanation.show(typer.echo)
    _note_trust(view.proposal for view in found if not view.proposal.closed_at_s)


def propose_command(
    network: Network,
    action: Annotated[
        str,
        typer.Argument(
            metavar="ACTION.json",
            help="JSON file with the proposed action, such as hill.json, or - for standard input.",
        ),
    ],
    organisation: As,
    text: Annotated[
        str | None, typer.Option(help="Reason for the voters, such as 'admit hill'. Default: none.")
    ] = None,
    open_for: Annotated[
        str,
        typer.Option(help="Voting period in minutes, hours or days, such as 90m, 12h or 7d; at most 30d."),
    ] = "7d",
) -> None:
    """Propose an action to the consortium.

    Proposing does not count as a vote.
    """
    from chaincode.governance.messages import Proposal
    from network.consortium.governance import (
        administrator_client,
        describe,
        read_proposal,
        unknown_rights,
        with_rights,
    )
    from network.consortium.parameter_votes import explain, prepare_proposal
    from network.consortium.removing import name_observers

    with answered():
        folder = NetworkFolder.open(network)
        where = "standard input" if action == "-" else action
        open_for_s = _duration_s(open_for)
        written = _read(action)
        wish = read_proposal(written, where=where, text=text or "", open_for_s=open_for_s)
        genesis = folder.genesis().params
        with administrator_client(folder, organisation) as client:
            name_observers(client, folder)
            ledger = client.describe()
            argument = prepare_proposal(
                client, with_rights(wish, ledger), msgspec.json.decode(written), genesis
            )
            made = client.submit("governance:propose", argument, Proposal).result
            typer.echo(f"proposal {made.number} of {organisation}: {describe(made)}")
            with answered(unanswered="its values cannot be shown"):
                explain(client, made, genesis).show()  # scripts read the number from standard output
    for plugin in unknown_rights(wish, ledger):
        warn(
            f"the node has not loaded {plugin}, so this proposal lets it use no other contract; "
            "if it declares any, withdraw the proposal, install the package, and propose again"
        )
    _note_trust([made])
    typer.echo(f"to vote for it: wattloom network vote {quote(str(network))} {made.number} --as ORGANISATION")


def vote_command(
    network: Network,
    number: Number,
    organisation: As,
    against: Annotated[
        bool, typer.Option("--against", help="Vote against the proposal instead of for it.")
    ] = False,
) -> None:
    """Cast an organisation's vote on a proposal.

    A vote is final. The vote that completes the majority carries the proposal out.
    """
    from chaincode.governance.messages import CastVote, Proposal
    from network.consortium.governance import (
        administrator_client,
        describe,
        outcome,
        submit_patiently,
        view_proposal,
    )
    from network.consortium.parameter_votes import explain
    from network.consortium.removing import name_observers

    folder = NetworkFolder.open(network)
    with answered(), administrator_client(folder, organisation) as client:
        name_observers(client, folder)
        proposal = view_proposal(client, number).proposal
        if not proposal.closed_at_s:
            tell(f"proposal {number} of {proposal.organisation}: {describe(proposal)}")
            explain(client, proposal, folder.genesis().params).show()
        submit_patiently(client, "governance:vote", CastVote(number=number, approve=not against), Proposal)
        view = view_proposal(client, number)
    _note_trust([view.proposal])
    typer.echo(outcome(view))


def withdraw_command(network: Network, number: Number, organisation: As) -> None:
    """Withdraw a proposal of your organisation."""
    from chaincode.governance.messages import Proposal, ProposalNumber
    from network.consortium.governance import administrator_client, outcome, view_proposal

    with answered(), administrator_client(NetworkFolder.open(network), organisation) as client:
        client.submit("governance:withdraw", ProposalNumber(number=number), Proposal)
        view = view_proposal(client, number)
    typer.echo(outcome(view))


def take_seat_command(
    network: Network, node: Annotated[str, typer.Argument(help="Name of the node, such as hill-1.")]
) -> None:
    """Make a node a validator, once it has been voted in and has caught up."""
    from network.consortium.seats import take_seat

    with answered():
        seat = take_seat(NetworkFolder.open(network), node, tell=tell)
    typer.echo(f"{seat.node} is a validator of {seat.organisation} from height {seat.since_height + 2} on")


def _note_trust(proposals: Iterable["Proposal"]) -> None:
    from chaincode.governance.messages import Upgrade
    from network.consortium.plugin_risks import TRUSTED_CODE

    if any(isinstance(proposal.action, Upgrade) and proposal.action.plugins for proposal in proposals):
        tell(f"note: {TRUSTED_CODE}")


def _read(action: str) -> bytes:
    """Return the bytes of a file, or of standard input."""
    if action == "-":
        return typer.get_binary_stream("stdin").read()
    try:
        return Path(action).read_bytes()
    except OSError as error:
        raise ProposalMalformed(f"{action}: cannot be read: {error.strerror}") from error


def _duration_s(text: str) -> int:
    found = re.fullmatch(r"([0-9]{1,9})([mhd])", text)
    if not found:
        raise ProposalMalformed("--open-for: write a number with its unit: 90m, 12h, 7d")
    return int(found[1]) * UNITS_S[found[2]]


@contextmanager
def answered(*, unanswered: str = "nothing was done") -> Iterator[None]:
    """Report a ledger refusal or an unreachable gateway as an error message, and exit with code 1."""
    from network.client import ClientError, CommitUnknown, Refused

    try:
        yield
    except Refused as refused:
        key = str(refused.details.get("key", ""))
        unknown_number = refused.code == "NOT_FOUND" and key.startswith("governance:proposal/")
        remedy = "; `wattloom network proposals` lists their numbers" if unknown_number else ""
        if refused.code == "CERTIFICATE_EXPIRED":
            fail(
                "refused: the administrator's certificate has expired; run `wattloom network renew`",
                exit_code=1,
            )
        fail(f"refused: {refused}{remedy}", exit_code=1)
    except CommitUnknown as unknown:
        fail(f"{unknown}; look for it with `wattloom network proposals`", exit_code=1)
    except ClientError as error:
        fail(f"{unanswered}, because no node's gateway answers: {error}", exit_code=1)
