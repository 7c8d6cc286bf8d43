"""`wattloom ledger upgrade`, `upgrade-plugin` and `carry-over`, which move a solo ledger to later rules."""

from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from identity.passphrases import PassphraseFile
from wattloom.terminal import AsJson, fail, host_and_port, show_facts, tell

COUNTED = {
    "organisations": ("registry:organisation",),
    "members": ("registry:party",),
    "homes": ("registry:home",),
    "meters": ("registry:meter",),
    "accounts": ("accounts:account",),
    "bills": ("metering:bill", "transactive:bill"),
}
LEFT = {
    "unsettled sessions": "transactive:session",
    "auction markets": "auction:market",
    "orders": "auction:order",
    "proposals": "governance:proposal",
    "witnesses": "existence:witness",
}
"""The items that `carry-over` reports as left behind, with the kind of row that counts each."""


def upgrade(
    folder: Annotated[Path, typer.Argument(help="Folder of the stopped ledger, such as ledger.")],
    as_json: AsJson = False,
) -> None:
    """Upgrade a stopped ledger to the newest rules of this release, from the next block on.

    This cannot be undone: earlier releases can then neither serve nor verify the ledger.
    """
    from chaincode.governance.errors import UpgradePlanned
    from network.solo.folder import LedgerFolder
    from network.solo.sequencer import SoloEngine

    engine = SoloEngine(LedgerFolder(folder), clock=lambda: 0)  # so the ledger's time stays where it is
    try:
        told = engine.take_up_rules()
    except UpgradePlanned as plan:
        fail(f"{plan}; upgrade once that plan has begun or is cancelled", exit_code=1)
    finally:
        engine.stop()
    rules, known = engine.rules()
    for name, version in known.newest_plugins.items():
        if version > rules.plugins.get(name, 0):
            command = f"wattloom ledger upgrade-plugin {name}"
            tell(f"note: {name} {version} is installed; to vote for it, serve the ledger and run: {command}")
    if as_json:
        facts = {"changed": told is not None, "rules": rules.version, "from_height": rules.from_height}
        show_facts(facts, as_json=True)
    else:
        typer.echo(told or f"the ledger has rules {rules.version} already, the newest of this release")


def upgrade_plugin(
    name: Annotated[str, typer.Argument(help="Name of the member's contract, such as board.")],
    member: Annotated[
        str,
        typer.Option(
            "--as",
            metavar="NAME",
            help="Member with the role consortium-admin: a name in `keys`, or a folder such as keys/admin.",
        ),
    ],
    ledger: Annotated[
        str,
        typer.Option(parser=host_and_port, metavar="HOST:PORT", help="Address of the ledger's gateway."),
    ] = "127.0.0.1:7460",
    ledger_ca: Annotated[Path, typer.Option(help="TLS root certificate (PEM) of the gateway.")] = Path(
        "ledger/tls/tls-ca.pem"
    ),
    notice_blocks: Annotated[
        int,
        typer.Option(
            min=25,
            max=10**6,
            help="Blocks until the version begins, such as 1000. The last vote must come 20 blocks earlier.",
        ),
    ] = 60,
    passphrase_file: PassphraseFile = None,
    accept: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CONTRACT",
            help="New contract to accept although it cannot be tried, or uses a clock or random numbers, "
            "such as board. Default: none.",
        ),
    ] = None,
) -> None:
    """Vote for the newest installed version of a member's contract, on a running ledger.

    The command declares the ledger's software, proposes the upgrade with the rights that the contract
    declares, and votes for it. If the ledger has several organisations, each of them runs it.
    """
    from identity.verify import unsafe_organisation
    from network.ledger_options import LedgerOptions
    from network.solo.plugin_upgrade import upgrade_to_installed

    options = LedgerOptions(
        ledger=[ledger], ledger_ca=ledger_ca, member=member, passphrase_file=passphrase_file
    )
    identity = options.identity()
    organisation = unsafe_organisation(identity.certificate)  # the ledger checks the certificate
    with options.client(identity) as client:
        steps = upgrade_to_installed(
            client, name, organisation=organisation, notice_blocks=notice_blocks, accepted=accept or ()
        )
        for sentence in steps:
            typer.echo(sentence)


def carry_over(
    old: Annotated[
        Path, typer.Argument(help="Folder of the stopped solo ledger or node of a6a5cb2, such as ledger.")
    ],
    new: Annotated[Path, typer.Argument(help="New or empty folder for the ledger, such as ledger-2.")],
    as_json: AsJson = False,
) -> None:
    """Carry a ledger of release a6a5cb2 over into a new folder.

    Members, homes, meters, balances and bills are kept, and so are all members' keys. Open sessions and
    orders end, and their locked money is free again. The old folder is not changed, and keeps the old blocks.
    """
    from network.solo.carry_over import carry_over as carried

    genesis, conversion = carried(old, new)
    left = {name: conversion.left[kind] for name, kind in LEFT.items() if conversion.left[kind]}
    show_facts(
        {
            "chain_id": genesis.chain_id,
            "genesis_hash": genesis.hash.hex(),
            **{name: sum(conversion.kept[kind] for kind in kinds) for name, kinds in COUNTED.items()},
            "total_nano": conversion.total_nano,
            "unlocked_nano": conversion.unlocked_nano,
            "left_behind": left
            if as_json
            else ", ".join(f"{n} {name}" for name, n in left.items()) or "nothing",
        },
        as_json=as_json,
    )
    tell(f"Give the new genesis hash to auditors, and start with: wattloom ledger serve {quote(str(new))}")
    tell(
        f"Where settings name {old / 'tls/tls-ca.pem'}, write {new / 'tls/tls-ca.pem'}: it is the same root."
    )
    tell(f"Keep {old} as the record of its blocks, and never serve it again: its money would exist twice.")
