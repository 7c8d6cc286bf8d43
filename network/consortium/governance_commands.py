"""The commands of `wattloom network` by which members vote, and see which nodes are ready for an upgrade.

Each command imports the client by itself: the other commands of `wattloom network` need not wait for it.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Annotated

import msgspec
import typer

from identity.passphrases import PassphraseFile, read_passphrase
from network.consortium.errors import ProposalMalformed
from network.consortium.layout import NetworkFolder
from wattloom.terminal import AsJson, fail, show_json, show_table, tell, warn

if TYPE_CHECKING:
    from chaincode.governance.messages import Proposal

Network = Annotated[Path, typer.Argument(help="Folder of the network, such as valley.")]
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


def actions_command() -> None:
    """List the actions that members can propose, with their fields."""
    from network.consortium.action_forms import FORMS

    for name, form in FORMS.items():
        typer.echo(f"{name}: {form.title}")
        for field in form.fields:
            spelling = f"{field.name}=" if field.is_required else f"[{field.name}=]"
            typer.echo(f"  {spelling:26} {field.label}: {field.hint}")


def propose_command(
    network: Network,
    action: Annotated[
        str,
        typer.Argument(
            help="Name of the action, such as set_issuing_limit; `wattloom network actions` lists them. A "
            "script may name a JSON file with the action instead, or - for standard input.",
        ),
    ],
    organisation: As,
    fields: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="FIELD=VALUE...",
            help="Values of the action, such as member=hill limit=2000000. Default: none.",
        ),
    ] = None,
    text: Annotated[
        str | None, typer.Option(help="Reason for the voters, such as 'admit hill'. Default: none.")
    ] = None,
    open_for: Annotated[
        str,
        typer.Option(help="Voting period in minutes, hours or days, such as 90m, 12h or 7d; at most 30d."),
    ] = "7d",
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Show what the proposal would do, and do not make it.")
    ] = False,
) -> None:
    """Propose an action to the consortium.

    Proposing does not count as a vote.
    """
    from chaincode.governance.messages import Proposal
    from network.consortium import action_forms as forms
    from network.consortium import governance
    from network.consortium.parameter_votes import explain, explain_draft, prepare_draft
    from network.consortium.removing import name_observers

    folder = NetworkFolder.open(network)
    open_for_s = replace(forms.OPEN_FOR, name="--open-for").parse(open_for)
    where = "standard input" if action == "-" else action
    is_form = action in forms.FORMS and (bool(fields) or not Path(action).is_file())
    if fields and not is_form:
        fail(f"{action}: is no action; `wattloom network actions` lists them")
    values = forms.parse_form(action, _typed_fields(action, fields or [])) if is_form else {}
    begins_at_s = values.get(forms.BEGINS.name)
    genesis = folder.genesis().params
    with answered(), governance.administrator_client(folder, organisation) as client:
        entries = forms.Entries(values, client, folder)
        written = forms.build_action(action, entries) if is_form else _read(action)
        wish = governance.read_proposal(written, where=where, text=text or "", open_for_s=open_for_s)
        draft = prepare_draft(client, wish, written, begins_at_s=begins_at_s, genesis=genesis)
        if begins_at_s and not draft.wish.begins_at_s:
            warn("before rules 10, an upgrade begins at a height; it comes as much later as the vote takes")
        governance.rehearse(client, organisation, "propose", draft.arguments)
        if dry_run:
            explain_draft(client, draft).show(typer.echo)
            return
        name_observers(client, folder)
        ledger = client.describe()
        made = client.submit("governance:propose", msgspec.json.decode(draft.arguments), Proposal).result
        typer.echo(f"proposal {made.number} of {organisation}: {governance.describe(made)}")
        with answered(unanswered="its values cannot be shown"):
            explain(client, made, genesis).show()  # scripts read the number from standard output
    for plugin in governance.unknown_rights(wish, ledger):
        warn(
            f"the node has not loaded {plugin}, so this proposal lets it use no other contract; "
            "if it declares any, withdraw the proposal, install the package, and propose again"
        )
    _note_trust([made])
    typer.echo(f"to vote for it: wattloom network vote {quote(str(network))} {made.number} --as ORGANISATION")


def _typed_fields(action: str, words: list[str]) -> dict[str, str | bytes]:
    """Return the text of each FIELD=VALUE by its name, or the content of the file that it names."""
    from network.consortium.action_fields import Kind
    from network.consortium.action_forms import FORMS

    kinds = {field.name: field.kind for field in FORMS[action].fields}
    typed: dict[str, str | bytes] = {}
    for word in words:
        name, _, value = word.partition("=")
        if name not in kinds or not value or name in typed:
            known = ", ".join(kinds) or "no fields"
            fail(f"{word}: write FIELD=VALUE, once for each field; {action} has {known}")
        typed[name] = _read(value) if kinds[name] is Kind.FILE else value
    return typed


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
        rehearse,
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
        vote = CastVote(number=number, approve=not against)
        rehearse(client, organisation, "vote", msgspec.json.encode(vote))
        submit_patiently(client, "governance:vote", vote, Proposal)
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


def voting_key_command(
    network: Network,
    organisation: As,
    name: Annotated[
        str | None, typer.Argument(help="Name of the key's holder, such as ann. Default: list the keys.")
    ] = None,
    certify: Annotated[
        str | None,
        typer.Option(
            metavar="KEY",
            help="Public key to certify, as printed by the console's page Proposals. It replaces the "
            "holder's earlier key. Default: none.",
        ),
    ] = None,
    revoke: Annotated[bool, typer.Option("--revoke", help="Revoke the holder's key.")] = False,
    authority: Annotated[
        Path | None,
        typer.Option(
            help="Folder of the organisation's root CA, such as offline/north. Default: its folder in the "
            "network."
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Certify, revoke or list the keys with which administrators vote in the browser.

    Such a key can only propose, vote and withdraw, and lasts a year. A change needs the root CA's key.
    """
    from identity.certificates import Authority
    from network.consortium import voting_keys
    from network.consortium.governance import administrator_client

    if bool(certify) + revoke != bool(name):
        fail("give a holder's name with either --certify KEY or --revoke, or none of them to list the keys")
    folder = NetworkFolder.open(network)
    with answered(), administrator_client(folder, organisation) as client:
        keys = voting_keys.list_keys(client, organisation)
    if keys is None:
        fail("voting keys need rules 10; vote for these rules first", exit_code=1)
    if name is None:
        rows = [(key.holder, key.fingerprint, str(key.last_day)) for key in keys]
        show_table(("holder", "fingerprint", "valid until"), rows)
        return
    path = authority or folder.organisation_path(organisation)
    root = Authority.load(path, password=read_passphrase(passphrase_file))
    if root.organisation != organisation or len(root.chain) > 1:
        fail(f"--authority: {path} is not the root CA of {organisation}")
    with answered(unanswered="run this again later"):
        if certify:
            voting_keys.certify(folder, root, name, certify)
            typer.echo(f"{name} can now propose and vote for {organisation} in that browser")
            return
        held = next((key for key in keys if key.holder == name), None)
        if held is None:
            fail(f"{name} has no voting key; leave out the name and --revoke to list the keys")
        voting_keys.revoke(folder, root, held)
    typer.echo(f"the voting key of {name} is revoked; the votes that it has cast stay")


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
        remedy = "" if Path(action).suffix else "; `wattloom network actions` lists the actions"
        raise ProposalMalformed(f"{action}: cannot be read: {error.strerror}{remedy}") from error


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
        if refused.code == "NOT_FOUND" and not unknown_number:
            remedy = "; check the name"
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
