"""Commands of `wattloom market` for certified meters."""

import json
from datetime import datetime
from pathlib import Path
from typing import Annotated, Final

import typer

from chaincode.governance.messages import AddManufacturer, Status
from identity import files
from identity.credentials import ClientIdentity, load_pem, load_roots
from identity.passphrases import PassphraseFile, read_passphrase
from market.commands.options import Folder, day_option, open_market
from market.local_time import local_time
from market.office.changes.change_log import changing_manufacturers, command_user
from market.office.homes.manufacturer_vote import is_trusted, vote_for_manufacturer
from market.office.homes.meter_administration import (
    MeterRow,
    enrol_from_files,
    listed_meters,
    meter_rows,
    revoke_by_clerk,
)
from market.readings import meter_enrolment as enrolment
from market.smart_meter.register_filter import MAX_POWER_KW
from market.storage.folder import METER_ADMIN, Town
from market.storage.ledger import endpoint_of
from market.storage.settings import MarketSettings
from network.client import NotAnswered
from network.consortium import governance
from wattloom.terminal import AsJson, fail, show_json, show_table, tell, warn

VOTE_PATIENCE_S: Final = 10
ALL_INTERFACES: Final = ("0.0.0.0", "[::]")  # noqa: S104 - only compared


def trust_manufacturer(
    folder: Folder,
    certificate: Annotated[
        Path,
        typer.Argument(help="Root or intermediate CA (PEM) of the manufacturer, such as ca/acme/ca.pem."),
    ],
    admin: Annotated[
        Path | None,
        typer.Option(
            "--as",
            help="Key folder of the organisation's consortium-admin, who votes on a network, such as "
            "valley/organisations/north/admin. Default: the market's own, if its CA can certify one.",
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Trust the meters of a manufacturer.

    With the first one, `wattloom market serve` also runs the identity service; it needs no restart. On a
    network, this proposes the manufacturer and votes for it. The other members run the same command to vote.
    """
    town = Town(folder)
    voter = None if admin is None else ClientIdentity.load(admin, password=read_passphrase(passphrase_file))
    root = load_pem(certificate)[0]
    with town.records() as records, changing_manufacturers(town, records, command_user()):
        name = enrolment.trust_manufacturer(town, root)
    is_agreed = not town.settings.ledger.gateways
    if not is_agreed:
        try:
            is_agreed = _vote(town, AddManufacturer(manufacturer=name, root_certificate=root), voter)
        except NotAnswered as error:
            warn(f"the members must still vote for {name}; run this again once the ledger answers: {error}")
    condition = "" if is_agreed else " once the members have voted for it"
    typer.echo(f"meters of {name} can be enrolled{condition}")


def _vote(town: Town, action: AddManufacturer, voter: ClientIdentity | None) -> bool:
    """Vote for a manufacturer unless the ledger trusts it; return whether the ledger trusts it now."""
    ledger = endpoint_of(town)
    name = action.manufacturer
    with ledger.blocking_client(town.member("utility"), patience_s=VOTE_PATIENCE_S) as client:
        if is_trusted(client, name):
            return True
    if voter is None and town.has_issuing_authority():
        warn(f"the members must still vote for {name}; run this again with --as and your administrator's key")
        return False
    voter = voter or enrolment.late_officer(town, METER_ADMIN, "consortium-admin")
    with ledger.blocking_client(voter, patience_s=VOTE_PATIENCE_S) as client:
        view = vote_for_manufacturer(client, town.settings.organisation, action)
    typer.echo(governance.outcome(view))
    if view.proposal.status is Status.OPEN:
        tell("the other members vote with this command, or: wattloom network vote")
    return view.proposal.status is Status.EXECUTED


def enrol_meter(
    folder: Folder,
    meters: Annotated[
        list[str],
        typer.Argument(
            metavar="[HOME] CERTIFICATE...",
            help="Each meter's certificates from its manufacturer, after the name of its home, such as "
            "home0001 meters/1/meter.pem. Leave out the name if the meter's serial number is the home's "
            "meter ID.",
        ),
    ],
) -> None:
    """Enrol homes' newest meters as certified ones; the days that they sign are then billed by them.

    If one meter is refused, none is enrolled.
    """
    town = Town(folder)
    certificates = _with_homes(meters)
    with town.records() as records:
        enrolled = enrol_from_files(town, records, certificates, command_user())
    for home, meter in enrolled.items():
        typer.echo(
            f"the meter {meter.meter} of {home} is {meter.serial} of {meter.manufacturer}, LFDI {meter.lfdi}"
        )


def _with_homes(words: list[str]) -> list[tuple[str | None, Path]]:
    """Pair each certificate's file with the word before it, unless that is a file too."""
    certificates: list[tuple[str | None, Path]] = []
    home = None
    for position, word in enumerate(words, start=1):
        if Path(word).is_file():
            certificates.append((home, Path(word)))
            home = None
        elif home is None and position < len(words) and "/" not in word:
            home = word
        else:
            fail(f"{word}: is no file; name the meter's meter.pem")
    return certificates


def meter_settings(
    folder: Folder,
    meters: Annotated[
        list[Path], typer.Argument(help="Folders that each have a meter's meter.pem, such as meters/1.")
    ],
    mqtt_host: Annotated[
        str, typer.Option(help="Host of the MQTT broker that has the meter's registers, such as localhost.")
    ],
) -> None:
    """Write meter.toml and the market's TLS roots into meters' folders, for `wattloom meter run`.

    A folder needs no secret key yet, so you can copy these files to the meter afterwards.
    """
    town = Town(folder)
    if not enrolment.has_identity_service(town):
        fail(f"{folder}: trusts no manufacturer; run `wattloom market trust-manufacturer` first")
    for meter in meters:
        if not (meter / "meter.pem").exists():
            fail(f"{meter}: has no meter.pem; name the folder that `wattloom identity issue-meter` has made")
        if (file := meter / "meter.toml").exists():
            fail(f"{file}: exists already; edit it, or remove it first")
    contents = _settings_files(town, mqtt_host)
    for meter in meters:
        for name, content in contents.items():
            files.replace(meter / name, content, mode=files.PUBLIC)
        typer.echo(
            f"{meter / 'meter.toml'} is written; check its addresses, then: wattloom meter run {meter}"
        )


def _settings_files(town: Town, mqtt_host: str) -> dict[str, bytes]:
    """Return the contents of `meter.toml` and of the TLS roots that it names, by file name."""
    settings = town.settings
    ledger = endpoint_of(town)
    own = _reachable(
        settings, settings.meters.address or settings.servers.public(settings.servers.identity_port)
    )
    gateways = [_reachable(settings, each) for each in ledger.addresses]
    services = [
        (own, f"{enrolment.IDENTITY}/tls/tls-ca.pem"),
        *((e.address, e.ca) for e in settings.meters.peers),
    ]
    roots = {"ledger-ca.pem": ledger.ca_certificate}
    lines = [
        f"chain_id = {json.dumps(settings.chain_id)}",
        f"time_zone = {json.dumps(settings.time_zone)}",
        f"slot_minutes = {settings.slot_minutes}",
        f"gateways = {json.dumps(gateways)}",
        'gateway_ca = "ledger-ca.pem"',
        "services = [  # identity services: the market's own first",
    ]
    for number, (address, ca) in enumerate(services, start=1):
        roots[f"service-{number}-ca.pem"] = load_roots(town.path / ca)
        lines.append(f'  {{ address = {json.dumps(address)}, ca = "service-{number}-ca.pem" }},')
    lines += [
        "]",
        f"# max_power_kw = {MAX_POWER_KW:g}  # faster growth is a jump; raise it for a large connection",
        "# allow_standstill = true  # sign days on which the registers stand still, as in an empty flat",
        "# allow_coarse_registers = true  # sign days although the registers count in steps such as 1 kWh",
        "# receipts_for_market = false  # sign receipts only for an agent at home that has this folder",
        "",
        "# [reader]  # the reader's own topic and fields; this example is for Tasmota",
        '# topic = "tele/tasmota/SENSOR"',
        '# unit = "kWh"',
        '# import_fields = ["SML.Total_in"]',
        '# export_fields = ["SML.Total_out"]',
        "",
        "[mqtt]",
        f"host = {json.dumps(mqtt_host)}",
        '# security = "none"  # default: TLS, port 8883',
    ]
    return {**roots, "meter.toml": "\n".join([*lines, ""]).encode()}


def _reachable(settings: MarketSettings, address: str) -> str:
    """Return the address at which a meter reaches a server, which may listen on all interfaces."""
    host, _, port = address.rpartition(":")
    return settings.servers.public(int(port)) if host in ALL_INTERFACES else address


def meters(folder: Folder, as_json: AsJson = False) -> None:
    """List the certified meters, with the last day that each has signed, and whether it signs receipts."""
    with open_market(folder) as (town, records):
        rows = meter_rows(town, records, listed_meters(town, records))
    if as_json:
        show_json(rows)
    elif rows:
        show_table(
            ("home", "meter ID", "manufacturer", "serial", "state", "last signed", "receipts"),
            [_cells(town, row) for row in rows],
        )
    else:
        typer.echo("no certified meter is enrolled; see `wattloom market enrol-meter`")


def _cells(town: Town, row: MeterRow) -> tuple[str, ...]:
    receipts = "" if row.state == "revoked" else str(row.receipts.state)
    if receipts and (from_s := row.receipts.keys_from_s) is not None:
        receipts = f"from {local_time(from_s, town.settings.zone):%Y-%m-%d %H:%M}"
    return row.home, row.meter, row.manufacturer, row.serial, row.state, str(row.last_signed or ""), receipts


def revoke_meter(
    folder: Folder,
    meter: Annotated[str, typer.Argument(help="Meter ID or LFDI of a certified meter, such as AT001.")],
    first: Annotated[
        datetime | None,
        day_option(
            "First day with wrong readings, such as 2026-06-10; up to 58 days ago. Default: all days "
            "that it has signed stay.",
            "--from",
        ),
    ] = None,
) -> None:
    """Revoke a certified meter for good; its home is billed by files or estimates again."""
    with open_market(folder) as (town, records):
        found = enrolment.meter_named(records, meter)
        revoke_by_clerk(town, records, found, first.date() if first else None, command_user())
    typer.echo(f"the meter {found.meter} is revoked; bills follow the next morning")
