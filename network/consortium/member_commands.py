"""The commands of `wattloom network` for the years after the founding: joining, moving and renewing.

Each command imports what it needs, so that the other commands of `wattloom network` start fast.
"""

import time
from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from identity.passphrases import PassphraseFile, read_passphrase
from network.consortium.governance_commands import As, Network, answered
from network.consortium.layout import MAX_PORT, NetworkFolder
from wattloom.terminal import AsJson, fail, show_json, tell, warn

NodeName = Annotated[str, typer.Argument(help="Name of the node, such as north-1.")]


def invite_command(
    network: Network,
    out: Annotated[Path, typer.Option(help="New file for the invitation, such as invitation.json.")],
) -> None:
    """Step 1, for a member: write an invitation with the genesis, TLS roots and addresses."""
    from identity import files
    from network.consortium.joining import invite
    from network.consortium.parts import file_text
    from network.proofs import public_genesis

    folder = NetworkFolder.open(network)
    files.write_new(out, file_text(invite(folder)), mode=files.PUBLIC)
    genesis = folder.genesis()
    if public_genesis(genesis) != genesis:
        warn("the genesis in this invitation holds members' accounts or records: send it confidentially")
    typer.echo(f"send {out} to the newcomer, for: wattloom network apply")
    typer.echo(f"genesis hash {genesis.hash.hex()}")


def apply_command(
    folder: Annotated[Path, typer.Argument(help="New or empty folder for your keys and node, such as hill.")],
    invitation: Annotated[
        Path, typer.Argument(help="File written by `wattloom network invite`, such as invitation.json.")
    ],
    organisation: Annotated[str, typer.Option(help="Name for your organisation, such as hill.")],
    host: Annotated[
        str,
        typer.Option(
            help="DNS name or IPv4 address at which others reach your node, such as node.hill.example."
        ),
    ],
    first_port: Annotated[
        int, typer.Option(min=1, max=MAX_PORT - 10, help="First of your node's ten ports.")
    ] = 7_500,
    as_json: AsJson = False,
) -> None:
    """Step 2, for the newcomer: create its own keys, and a signed application to hand in."""
    from hashlib import sha256

    from network.consortium.joining import APPLICATION_SUFFIX, apply

    made = apply(folder, invitation, organisation, host=host, first_port=first_port)
    path = folder / f"{organisation}{APPLICATION_SUFFIX}"
    if as_json:
        show_json({"organisation": organisation, "application": str(path), "fingerprint": made.fingerprint})
        return
    typer.echo(f"the keys of {organisation} are in {folder}: keep that folder secret")
    typer.echo(
        f"proposals will show its CA as sha256:{sha256(made.signed.founder.ca_certificate).hexdigest()}"
    )
    typer.echo(f"send {path} to every member, and tell each of them this in person or by telephone:")
    typer.echo(f"fingerprint {made.fingerprint}")


def admit_command(
    network: Network,
    application: Annotated[
        Path, typer.Argument(help="File written by `wattloom network apply`, such as hill.application.json.")
    ],
    fingerprint: Annotated[
        str,
        typer.Option(
            help="Fingerprint that the newcomer has told you by telephone, as printed by its `apply`."
        ),
    ],
    organisation: As,
    validator: Annotated[
        bool,
        typer.Option("--validator", help="Once the newcomer is a member, vote to make its node a validator."),
    ] = False,
    instead_of: Annotated[
        str | None,
        typer.Option(
            metavar="NODE",
            help="Validator whose seat the newcomer takes with --validator, such as west-1. This works while "
            "that node is down. Default: it gets a further seat.",
        ),
    ] = None,
) -> None:
    """Step 3, for each member: check an application, and vote for it.

    The first member's command also makes the proposals. It is safe to repeat.
    """
    from network.consortium import admitting

    if instead_of and not validator:
        fail("--instead-of: add --validator")
    folder = NetworkFolder.open(network)
    found = admitting.read_application(folder, application, fingerprint=fingerprint)
    new = found.address
    tell(f"{new.organisation} applies with the node {new.node} at {new.gateway}")
    if unknown := admitting.unknown_roots(folder, found):
        warn(
            f"its invitation has {unknown} TLS roots that this folder lacks: unless they are of members who "
            "joined later, the invitation was altered, so tell the newcomer"
        )
    with answered():
        if not admitting.admit(folder, found, organisation, tell=typer.echo):
            typer.echo(
                "run this command again after the vote, to record the newcomer's gateway in this folder"
            )
        elif not validator:
            typer.echo(f"{new.organisation} is a member, and can run: wattloom network join")
        elif admitting.offer_seat(folder, found, organisation, instead_of=instead_of, tell=typer.echo):
            typer.echo(f"the vote on {new.node} has passed, and it can run: wattloom network take-seat")


def join_command(
    folder: Annotated[Path, typer.Argument(help="Folder made by `wattloom network apply`, such as hill.")],
    genesis_hash: Annotated[
        str,
        typer.Option(
            help="Genesis hash that the members have told you by telephone, as printed by `invite`."
        ),
    ],
    from_genesis: Annotated[
        bool,
        typer.Option(
            "--from-genesis", help="Make an archive node, which executes all blocks from the first."
        ),
    ] = False,
) -> None:
    """Step 4, for the newcomer: confirm the genesis hash, and make its node ready to start."""
    from network.consortium.joining import join

    with answered():
        network = join(folder, genesis_hash=genesis_hash, from_genesis=from_genesis)
    for node in network.nodes():
        sync = node.settings().state_sync
        begins = f"the snapshot of block {sync.trust_height}" if sync else "the first block"
        typer.echo(f"network {network.genesis().chain_id} in {folder}: {node.name} begins with {begins}")
    typer.echo(f"start it with: wattloom network up {quote(str(folder))}")
    tell("before you run a market, the members must vote on your issuing limit (set_issuing_limit)")


def use_snapshot_command(network: Network, node: NodeName) -> None:
    """Let a stopped node without a state start from the other nodes' newest snapshot."""
    from network.consortium.snapshot_start import use_snapshot

    height = use_snapshot(NetworkFolder.open(network), node)
    typer.echo(f"{node} begins with the snapshot of block {height}")
    typer.echo(f"start it now: wattloom network start {quote(str(network))} {node}")


def set_host_command(
    network: Network,
    node: NodeName,
    host: Annotated[str, typer.Argument(help="New DNS name or IPv4 address, such as node.example.org.")],
) -> None:
    """Record the new host of a node, your own or another member's.

    This is not needed if the node keeps its DNS name.
    """
    from network.consortium.addresses import set_host

    if set_host(NetworkFolder.open(network), node, host):
        typer.echo(
            f"{node} has a TLS certificate for {host}: restart it, and ask all members to run set-host"
        )
    else:
        typer.echo(f"the nodes here now dial {node} at {host}; they need no restart")
    typer.echo("if a market uses its gateway, change `gateways` in market.toml too")


def renew_command(
    network: Network,
    everything: Annotated[
        bool, typer.Option("--all", help="Also renew certificates that have more than 30 days left.")
    ] = False,
    authority: Annotated[
        Path | None,
        typer.Option(
            help="Folder of the organisation's CA, such as offline/north. Default: its folder in the network."
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Renew the certificates of gateways and administrators that expire within 30 days or have expired.

    No node needs a restart.
    """
    from identity.certificates import Authority, PublicAuthority
    from network.consortium import renewal
    from network.consortium.expiry import RENEW_DAYS, certificate_ends
    from network.consortium.governance import administrators

    folder = NetworkFolder.open(network)
    password = read_passphrase(passphrase_file)
    names = administrators(folder)
    if authority is not None:
        if (name := PublicAuthority.load(authority).organisation) not in names:
            fail(f"--authority: {authority} is the CA of {name}, whose administrator is not in {network}")
        names = [name]
    renewal.renew_gateways(folder, everything=everything, tell=typer.echo)
    for name in names:
        if everything or renewal.is_administrator_due(folder, name):
            path = authority or folder.organisation_path(name)
            if not (path / "ca.key").exists():
                fail(
                    f"the administrator of {name} is not renewed, because {path} holds no ca.key: if you "
                    "keep that key offline, name its folder with --authority; if it is lost, run "
                    "`wattloom network replace-ca`"
                )
            issuer = Authority.load(path, password=password)
            with answered(unanswered=f"run this again later to renew the administrator of {name}"):
                renewal.renew_administrator(folder, issuer)
            typer.echo(f"renewed the certificate of the administrator of {name}")
    alarms = [each.alarm(int(time.time())) for each in certificate_ends(folder, folder.nodes())]
    if any(alarms):
        fail("; ".join(filter(None, alarms)), exit_code=1)
    typer.echo(f"every certificate in {network} is valid for more than {RENEW_DAYS} days")
