"""The commands that give a market on a network an issuing CA: `remove-root-key` and `recertify`."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated

import typer

from identity.certificates import Authority
from identity.parsing import describe
from identity.passphrases import PassphraseFile, read_passphrase
from market.commands.market.keys import keep_root_certificate, while_stopped
from market.commands.options import Folder
from market.storage.folder import Town
from wattloom.terminal import AsJson, fail, show_facts, show_progress, tell, warn

Root = Annotated[
    Path,
    typer.Option(
        help="Folder with ca.key and ca.pem of the organisation's root CA, such as "
        "valley/organisations/north. Its key is not copied."
    ),
]


def remove_root_key(
    folder: Folder, authority: Root, passphrase_file: PassphraseFile = None, as_json: AsJson = False
) -> None:
    """Replace the organisation's root key in a market's folder by an issuing CA, which cannot vote.

    Stop the service first. It needs a network under rules 4, and a copy of the root CA outside the market.
    Members keep their keys, accounts and mandates. If the command is interrupted, run it again.
    """
    from market.service import issuing_authority
    from market.service.renewal import RenewalResult
    from market.storage.ledger import endpoint_of

    town, root = _open(folder, authority, passphrase_file)
    with while_stopped(town), show_progress() as shown:
        shown.show("certificates are moved to the issuing CA")
        outcomes = asyncio.run(issuing_authority.remove_root_key(town, endpoint_of(town), root))
    keep_root_certificate(authority, town.member("utility").chain[-1])
    by = {kind: [name for name in outcomes if outcomes[name] is kind] for kind in RenewalResult}
    not_renewed = by[RenewalResult.UNKNOWN_KEY] + by[RenewalResult.DAMAGED_KEY]
    facts: dict[str, object] = {"keys_end": _log(town), "renewed": len(by[RenewalResult.RENEWED])}
    show_facts(facts | ({"not_renewed": not_renewed} if as_json else {}), as_json=as_json)
    if not_renewed:
        warn(f"these homes keep their old certificates; see renew-keys: {', '.join(not_renewed)}")
    tell("earlier backups of this market still hold the root key: protect or delete them")
    tell(f"start the service again, and back up: wattloom market backup {folder} --to FOLDER")


def recertify(
    folder: Folder, authority: Root, passphrase_file: PassphraseFile = None, as_json: AsJson = False
) -> None:
    """Give a market's officers, homes and agents new keys after the members have replaced its root CA.

    Stop the service first. Accounts, mandates, bills and proofs remain valid, and agents at home go on
    without pairing again. If the command is interrupted, run it again.
    """
    from market.service import issuing_authority
    from market.service.issuing_authority import NewKeys
    from market.storage.ledger import endpoint_of

    town, root = _open(folder, authority, passphrase_file)
    with while_stopped(town), show_progress() as shown:
        shown.show("new keys are registered on the ledger")
        outcomes = asyncio.run(issuing_authority.recertify(town, endpoint_of(town), root))
    keep_root_certificate(authority, town.member("utility").chain[-1])
    taken_back = [name for name, outcome in outcomes.items() if outcome is NewKeys.TAKEN_BACK]
    no_mandate = [name for name, outcome in outcomes.items() if outcome is NewKeys.NO_MANDATE]
    facts: dict[str, object] = {"keys_end": _log(town, taken_back), "recertified": len(outcomes)}
    show_facts(
        facts | ({"taken_back": taken_back, "no_mandate": no_mandate} if as_json else {}), as_json=as_json
    )
    if taken_back:
        warn(
            "these homes' keys in browsers have ended; they can take their key again under Keys: "
            + ", ".join(taken_back)
        )
    if no_mandate:
        warn(
            "these homes' agents have no mandate; they give one, or pair again, under Keys: "
            + ", ".join(no_mandate)
        )
    for line in _others_to_certify(town):
        warn(line)
    tell(f"start the service again, and back up: wattloom market backup {folder} --to FOLDER")


def _open(folder: Path, authority: Path, passphrase_file: Path | None) -> tuple[Town, Authority]:
    town = Town(folder)
    if authority.resolve().is_relative_to(folder.resolve()):
        fail(
            f"--authority {authority}: is in the market's folder; copy it to a safe place, and name the copy"
        )
    town.require_log()
    return town, Authority.load(authority, password=read_passphrase(passphrase_file))


def _log(town: Town, taken_back: list[str] | None = None) -> str:
    """Record the new certificates in the change log, and return the day on which they expire."""
    from market.office.changes.change_log import log_renewal

    chain = town.member("utility").chain
    ends = describe(chain[0]).not_after[:10]
    with town.records() as records:
        log_renewal(records, ends, chain[1], taken_back or ())
    return ends


def _others_to_certify(town: Town) -> Iterator[str]:
    """Name the members whose keys are not in the market's folder, and say how they get new certificates."""
    with town.records() as records:
        meters = [each.serial for each in records.certified_meters() if each.revoked_s is None]
    if meters:
        yield "on each of these meters, delete client.key and client.pem, and restart it: " + ", ".join(
            meters
        )
    for note in sorted(town.keys.glob("*.handed")):
        yield f"give the grid operator {note.stem} a new key with `wattloom grid enrol --replace`"
    if town.settings.trading.hold_node:
        yield "restart the hold node; if it has a member's key of its own, issue that again under the new CA"
