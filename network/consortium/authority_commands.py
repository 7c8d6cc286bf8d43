"""The commands of `wattloom network` that replace an organisation's CA after its key was stolen or lost."""

from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from identity.passphrases import PassphraseFile, read_passphrase
from network.consortium.governance_commands import As, Network, answered
from network.consortium.layout import NetworkFolder, write_whole
from wattloom.terminal import fail, tell

Own = Annotated[
    str,
    typer.Option("--as", metavar="ORGANISATION", help="Organisation whose CA is replaced, such as north."),
]


def replace_ca_command(
    network: Network,
    organisation: Own,
    out: Annotated[Path, typer.Option(help="New file for the request, such as north-ca.json.")],
    node: Annotated[
        str | None,
        typer.Option(
            help="Active validator whose key signs, such as north-1. Default: the organisation's first "
            "validator in this folder."
        ),
    ] = None,
) -> None:
    """Create a new CA for your organisation, and a request that the other members approve.

    Use it if the CA's key was stolen or lost. It needs rules 4 and your validator's key, but not the old CA.
    The new CA waits in next-ca/ORGANISATION; if you have created one there, that one is used.
    """
    from chaincode.api.records import encode
    from network.consortium.new_authority import REQUEST_DAYS, fingerprint, request_authority

    if out.exists():
        fail(f"--out {out}: exists already; name a new file")
    request = request_authority(NetworkFolder.open(network), organisation, node=node)
    write_whole(out, encode(request) + b"\n", mode=0o644)
    typer.echo(
        f"{out}: the request of {organisation}, signed by {request.node}, valid for {REQUEST_DAYS} days"
    )
    typer.echo(f"fingerprint: {fingerprint(request)}")
    tell("send the file to the other members, and tell them the fingerprint by telephone. Each of them runs:")
    tell(f"  wattloom network approve-ca NETWORK {quote(out.name)} --as MEMBER --fingerprint FINGERPRINT")
    tell(f"then run: wattloom network adopt-ca {quote(str(network))} --as {organisation}")


def approve_ca_command(
    network: Network,
    file: Annotated[
        Path, typer.Argument(help="Request of `wattloom network replace-ca`, such as north-ca.json.")
    ],
    organisation: As,
    fingerprint: Annotated[
        str,
        typer.Option(help="Fingerprint that a person of that member has told you, such as 3f2a-...-9c41."),
    ],
) -> None:
    """Approve another member's new CA.

    Once more than two thirds of the other members have approved, the ledger refuses all certificates of the
    old CA.
    """
    from chaincode.api.versions import CAS_REPLACEABLE
    from chaincode.governance.authorities import AuthorityVotes
    from network.consortium import new_authority
    from network.consortium.governance import administrator_client, is_same_fingerprint

    request = new_authority.read_request(file)
    if not is_same_fingerprint(fingerprint, new_authority.fingerprint(request)):
        fail(f"--fingerprint: is not that of {file}; do not approve it, and ask {request.organisation} again")
    with answered(), administrator_client(NetworkFolder.open(network), organisation) as client:
        if (rules := client.describe().rules_version) < CAS_REPLACEABLE:
            fail(f"the ledger runs rules {rules}; vote for rules {CAS_REPLACEABLE} first", exit_code=1)
        if new_authority.find_replacement(client, request.organisation, request.ca_certificate):
            typer.echo(f"the CA of {request.organisation} is replaced already; no further approval is needed")
            return
        votes = client.submit("governance:approve_authority", request, AuthorityVotes).result
    if votes.yes >= votes.needed:
        typer.echo(f"the CA of {votes.organisation} is replaced, and its old certificates are refused")
    else:
        typer.echo(f"the new CA of {votes.organisation} has {votes.yes} of {votes.needed} votes needed")


def adopt_ca_command(network: Network, organisation: Own, passphrase_file: PassphraseFile = None) -> None:
    """Install your organisation's new CA once it is approved, and give its administrator a new key.

    The old CA's folder is moved to replaced-ca. If the command is interrupted, run it again.
    """
    from network.consortium.new_authority import adopt_authority

    folder = NetworkFolder.open(network)
    with answered():
        adopt_authority(folder, organisation, password=read_passphrase(passphrase_file))
    new = folder.organisation_path(organisation)
    typer.echo(f"{new}: the new CA of {organisation}, with its administrator's new key")
    tell(f"for each of its markets, run: wattloom market recertify MARKET --authority {quote(str(new))}")
