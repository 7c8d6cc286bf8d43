"""`wattloom market renew-keys` and `replace-key`."""

import asyncio
from pathlib import Path
from typing import IO, TYPE_CHECKING, Annotated

import typer

from identity import files
from identity.certificates import Authority
from identity.credentials import load_pem, to_pem
from identity.parsing import describe
from market.commands.options import Folder
from market.storage.folder import Town
from wattloom.file_locks import lock_file
from wattloom.terminal import AsJson, fail, show_facts, show_progress, tell, warn

if TYPE_CHECKING:  # they load SQLAlchemy and the portal, which other commands should not wait for
    from market.service.key_replacement import ReplacedKey
    from market.service.renewal import RenewalResult


def renew_keys(
    folder: Folder,
    authority: Annotated[
        Path | None,
        typer.Option(
            help="Folder with ca.key and ca.pem of the root CA, such as ca/north-2: if the organisation has "
            "handed over to a new one, or to renew a market's issuing CA. Default: the market's own."
        ),
    ] = None,
    take_back: Annotated[
        list[str] | None,
        typer.Option(
            metavar="HOME",
            help="Home that shall act through the market's key again, such as home0007. Default: none.",
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Renew the certificates of the market's authority, officers, homes, agents and ledger for ten years.

    Stop the service first. Accounts, mandates and proofs remain valid. Private keys do not change, so use
    replace-key if a key was stolen. It also works after the certificates have expired. If the command is
    interrupted, run it again. If a home's key file is damaged, all other certificates are still renewed, and
    the exit code is 1.
    """
    from market.office.changes.change_log import log_renewal
    from market.service import renewal
    from market.storage.key_faults import key_fault
    from market.storage.ledger import resting_clock, running_ledger

    town = Town(folder)
    issuer = None if authority is None else Authority.load(authority)
    town.require_log()

    async def main() -> "dict[str, RenewalResult]":
        async with running_ledger(town, resting_clock(town)) as endpoint:
            return await renewal.renew_keys(town, endpoint, authority=issuer, take_back=take_back or ())

    with while_stopped(town), show_progress() as shown:
        shown.show("certificates are renewed on the ledger")
        outcomes = asyncio.run(main())
    by = {kind: [name for name in outcomes if outcomes[name] is kind] for kind in renewal.RenewalResult}
    in_browser, unknown = by[renewal.RenewalResult.IN_BROWSER], by[renewal.RenewalResult.UNKNOWN_KEY]
    damaged = by[renewal.RenewalResult.DAMAGED_KEY]
    taken_back = [name for name in take_back or () if name not in damaged]
    ends = describe(town.member("utility").certificate).not_after[:10]
    with town.records() as records:
        log_renewal(records, ends, issuer.chain[0] if issuer else None, taken_back)
    facts: dict[str, object] = {"keys_end": ends, "renewed": len(by[renewal.RenewalResult.RENEWED])}
    named = {"in_browser": in_browser, "unknown_key": unknown, "damaged_key": damaged}
    show_facts(facts | (named if as_json else {}), as_json=as_json)
    if in_browser:
        names = ", ".join(in_browser)
        warn(f"keys in a browser keep their end, until they are given back and taken again: {names}")
    if unknown:
        warn(f"not renewed, because they act through an unknown key; see --take-back: {', '.join(unknown)}")
    if town.has_issuing_authority():
        if authority is None:
            tell("certificates end with the market's issuing CA; to renew that too, add --authority ROOT-CA")
        else:
            keep_root_certificate(authority, town.member("utility").chain[-1])
    elif town.settings.ledger.gateways:
        tell(f"{town.keys / 'ca' / 'ca.pem'} is the organisation's certificate now; replace its other copies")
    tell(f"start the service again, and back up: wattloom market backup {folder} --to FOLDER")
    for name in damaged:
        warn(f"{name}: {key_fault(town, name)}")
    if damaged:
        fail(
            f"not renewed, because a key file cannot be read: {', '.join(damaged)}; put it back from a "
            "backup, with mode 0600, or use replace-key; then run this again",
            exit_code=1,
        )


def replace_key(
    folder: Folder,
    name: Annotated[
        str,
        typer.Argument(help="Officer, such as bank; or home whose agent the market hosts, such as home0007."),
    ],
    take_back: Annotated[
        bool,
        typer.Option(
            "--take-back",
            help="Also end the home's keys on computers and in browsers; the market then hosts its agent.",
        ),
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Give an officer or a home's hosted agent a new private key, and revoke the old one on the ledger.

    Stop the service first. Accounts and mandates stay. A home's own key is replaced too if its file is
    damaged. If it is interrupted, run it again.
    """
    from market.service import key_replacement
    from market.storage.ledger import resting_clock, running_ledger

    town = Town(folder)

    async def main() -> "ReplacedKey":
        async with running_ledger(town, resting_clock(town)) as endpoint:
            return await key_replacement.replace_key(town, endpoint, name, take_back=take_back)

    with while_stopped(town), show_progress() as shown:
        shown.show("the key is replaced on the ledger")
        replaced = asyncio.run(main())
    show_facts({"name": name, "old_id": replaced.old_id, "new_id": replaced.new_id}, as_json=as_json)
    if not replaced.old_id:
        warn(
            f"{name}: the ledger cannot tell its old agent; the family gives the new one a mandate under Keys"
        )
    elif not replaced.may_act:
        warn(f"{name}: its agent had no mandate in force, so the new key has none yet")
    tell(f"start the service again, and back up: wattloom market backup {folder} --to FOLDER")


def keep_root_certificate(folder: Path, certificate: bytes) -> None:
    """Store a root CA's certificate in its folder, if a command has renewed it on the ledger."""
    if load_pem(file := folder / "ca.pem") != (certificate,):
        files.replace(file, to_pem((certificate,)), mode=files.PUBLIC)
        tell(f"{file} is the organisation's certificate now; replace its other copies")


def while_stopped(town: Town) -> IO[bytes]:
    """Take the service lock, or end the command."""
    try:
        return lock_file(town.path / "service.lock")
    except BlockingIOError:
        fail(f"{town.path}: its service runs, and would lose its keys; stop it for some minutes")
