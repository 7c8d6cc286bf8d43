"""`wattloom market init`: create a market."""

import time
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Annotated, Final

import typer

from chaincode.api.versions import MARKET_CAS_LIMITED
from identity.backups.recovery_code import RecoveryCode
from identity.verify import is_market_authority
from market.local_time import time_zone as zone_named
from market.simulation.replay.town import EXAMPLE_TARIFF, assume_tariff
from market.storage.countries import COUNTRIES, CountryProfile
from market.storage.folder import Town
from market.storage.membership import Membership, membership, remote_membership
from market.storage.new_market import first_settings, write_example_prices
from market.storage.own_servers import prepare_hold_node
from market.storage.settings import MarketKind
from market.storage.settings_template import ServerParameters
from market.tariffs.cautions import current_cautions
from market.tariffs.files import read_tariff, tariff_bytes
from market.tariffs.history import require_clock
from market.tariffs.marketable import require_marketable, require_shared_only
from market.tariffs.mistakes import ends_soon, no_prices
from market.tariffs.tariff import Tariff
from market.tariffs.unit_slips import require_cents
from network.client import ClientError
from network.consortium.spec import check_host
from wattloom.messages import Text
from wattloom.terminal import fail, warn

SECOND_MARKET: Final = (
    "{organisation} already has a market on this ledger. The ledger accepts only one set of keys for an "
    "organisation's officers, so a further market needs an organisation or a ledger of its own. To bring "
    "back a lost market, use `wattloom market restore`; if it has no backup, add --replace"
)


def init(
    folder: Annotated[Path, typer.Argument(help="New or empty folder for the market, such as town.")],
    organisation: Annotated[
        str, typer.Option(help="Name of the utility on the ledger, such as north.")
    ] = "town",
    time_zone: Annotated[
        str | None,
        typer.Option(
            help="Time zone of the market, such as Europe/Berlin. Default: that of --country or --tariff, "
            "else Europe/Vienna.",
        ),
    ] = None,
    tariff: Annotated[
        str | None,
        typer.Option(
            help="Tariff file or published tariff, such as tariff.yaml; see `wattloom tariff "
            "list`. Default: an example, which you must replace before a day is opened."
        ),
    ] = None,
    network: Annotated[
        Path | None,
        typer.Option(
            help="Folder of a network that the organisation is a member of, such as valley. Default: the "
            "market has its own solo ledger."
        ),
    ] = None,
    gateway: Annotated[
        list[str] | None,
        typer.Option(
            help="Address of a remote network's gateway, such as node.example.org:7460, instead of "
            "--network; needs --gateway-ca and --authority. Default: none."
        ),
    ] = None,
    gateway_ca: Annotated[
        Path | None,
        typer.Option(help="TLS root certificate (PEM) of the gateways, such as tls-ca.pem. Default: none."),
    ] = None,
    authority: Annotated[
        Path | None,
        typer.Option(
            help="Folder with ca.key and ca.pem, for --gateway, such as ca/north: the organisation's root "
            "CA, or a CA from `wattloom identity issue-market-ca`. Default: none."
        ),
    ] = None,
    official_split: Annotated[
        bool,
        typer.Option(
            "--official-split",
            help="Bill only shared energy, as the grid operator has split it; members keep their suppliers. "
            "Default: the market supplies its homes in full.",
        ),
    ] = False,
    country: Annotated[
        str | None,
        typer.Option(
            metavar="|".join(COUNTRIES),
            help="Country of a community that a treasurer bills on demand, such as AT. An Austrian community "
            "(AT) is billed by the official split. A Swiss community (CH) is billed as a vZEV, or with "
            "--official-split as a LEG. Default: a utility's market that runs all day.",
        ),
    ] = None,
    kind: Annotated[
        MarketKind,
        typer.Option(
            help="Kind of market: neighbours share their surplus for a rebate (sharing), or homes trade and "
            "pay their tariff for the rest (peer-to-peer). A peer-to-peer market plans by ADMM, and has the "
            "auction and private trades."
        ),
    ] = "sharing",
    host: Annotated[
        str | None,
        typer.Option(
            help="DNS name or IPv4 address at which homes, meters and other utilities reach this machine, "
            "such as market.example.org. Default: that of your node in --network, else only this machine."
        ),
    ] = None,
    order_books: Annotated[
        str | None,
        typer.Option(
            metavar="ORGANISATION",
            help="Utility in whose order books the homes trade, such as north. Default: the market's own.",
        ),
    ] = None,
    replace: Annotated[
        bool,
        typer.Option(
            "--replace",
            help="Create the market although the organisation already has one on this ledger, in order to "
            "take its place. Default: refuse that.",
        ),
    ] = False,
) -> None:
    """Create a market: its settings, its keys, and its own ledger or a connection to a network."""
    profile = _profile(country)
    if time_zone is None:
        time_zone = _usual_time_zone(profile, tariff)
    official_split = official_split or (profile is not None and profile.is_official)
    place = None if network is None else membership(network, organisation)
    if gateway:
        place = _remote_membership(gateway, gateway_ca, authority)
        organisation = place.authority.organisation
        if is_market_authority(place.authority.certificate) and place.rules_version < MARKET_CAS_LIMITED:
            fail(f"--authority: an issuing CA needs rules {MARKET_CAS_LIMITED}; vote for them first")
    if official_split or profile is not None:
        _refuse_trading_options(kind, host, order_books)
    if tariff is not None:  # before anything is written
        _check_tariff(tariff, time_zone, profile, official_split=official_split)
    is_second = place is not None and place.has_market()
    if is_second and not replace:
        fail(SECOND_MARKET.format(organisation=organisation))
    text = first_settings(
        profile,
        is_official=official_split,
        organisation=organisation,
        chain_id=organisation if place is None else place.chain_id,
        time_zone=time_zone,
        network=None if place is None else place.parameters(),
        kind=kind,
        servers=_servers(place, kind, host),
        order_books=order_books,
    )
    town = Town.create(folder, text, now_s=int(time.time()), membership=place)
    typer.echo(f"{folder / 'market.toml'}: read it, and change what does not fit")
    typer.echo(f"recovery code: {RecoveryCode(town.keys).create()}")
    typer.echo("print this code, because no backup can be restored without it")
    typer.echo(f"then type it back: wattloom market recovery-code {folder} --confirm")
    if place is not None and not town.has_issuing_authority():
        warn(
            f"{town.keys / 'ca'} holds the organisation's CA key, with which a thief could vote; under rules "
            f"{MARKET_CAS_LIMITED} or later, run `wattloom market remove-root-key`"
        )
    if is_second:
        warn(
            f"stop the earlier market, add its homes here, and then run `wattloom market renew-keys {folder}`"
        )
    if town.settings.trading.private_trades:
        prepare_hold_node(town)  # now, so that every backup has it
    if tariff is not None:
        (folder / "tariff.yaml").write_bytes(tariff_bytes(tariff))
    if town.mode.has_treasurer:
        write_example_prices(town, profile, has_tariff=tariff is not None)
        typer.echo(f"then run: wattloom market start {folder}")
        typer.echo("make your account, and enter the community, its prices and its members in the browser")
        return
    if tariff is None:
        _write_example_tariff(folder, time_zone)
    else:
        _describe_tariff(folder, read_tariff(tariff))
    typer.echo(f"add homes:  wattloom market add-home {folder} NAME --meter NAME-IN-METER-FILES")
    typer.echo(f"or many:    wattloom market import-homes {folder} FILE")
    typer.echo(f"then start: wattloom market serve {folder}")
    if kind == "peer-to-peer":
        typer.echo(
            f"see what ADMM, the auction and private trades still lack: wattloom market status {folder}"
        )


def _profile(country: str | None) -> CountryProfile | None:
    if country is None:
        return None
    if country.upper() not in COUNTRIES:
        fail(f"--country {country}: write {' or '.join(COUNTRIES)}; elsewhere, leave it out")
    return COUNTRIES[country.upper()]


def _remote_membership(gateways: list[str], gateway_ca: Path | None, authority: Path | None) -> Membership:
    if gateway_ca is None or authority is None:
        fail("--gateway needs --gateway-ca and --authority as well")
    try:
        return remote_membership(authority, gateways, gateway_ca)
    except ClientError as error:
        fail(f"--gateway: {error}", exit_code=1)


def _usual_time_zone(profile: CountryProfile | None, tariff: str | None) -> str:
    if profile is not None:
        return profile.time_zone
    return "Europe/Vienna" if tariff is None else read_tariff(tariff).time_zone


def _refuse_trading_options(kind: MarketKind, host: str | None, order_books: str | None) -> None:
    given = {"--kind peer-to-peer": kind == "peer-to-peer", "--host": host, "--order-books": order_books}
    for option in filter(given.get, given):
        fail(f"{option}: needs a market that runs all day; leave out --country and --official-split")


def _servers(place: Membership | None, kind: MarketKind, host: str | None) -> ServerParameters:
    if host is not None:
        check_host("--host", host)
        return ServerParameters(host)
    if place is None or kind != "peer-to-peer":
        return ServerParameters()
    if place.servers is None:
        fail("--kind peer-to-peer: the other members must reach this machine; name it with --host")
    return place.servers


def _check_tariff(name: str, time_zone: str, profile: CountryProfile | None, *, official_split: bool) -> None:
    """Refuse a tariff that the new market cannot use, and warn of one that is probably not intended."""
    stated = read_tariff(name)
    require_clock(stated, zone_named(time_zone))
    require_marketable(stated)
    if official_split:
        require_shared_only(stated)
    if profile and (stated.currency != profile.currency or stated.spot):
        fail(f"--tariff {name}: name one in {profile.currency} without spot prices")
    require_cents(stated, name)
    # From now on, the remedy is a line in the market's copy, even for a published tariff.
    doubts: list[Text] = [] if official_split else [*no_prices(stated), *current_cautions(stated)]
    for doubt in (*doubts, *ends_soon(stated, datetime.now(stated.zone).date())):
        warn(doubt)


def _write_example_tariff(folder: Path, time_zone: str) -> None:
    # It begins last year, so that a market that is created in January has prices for its first readings.
    first = date(datetime.now(UTC).year - 1, 1, 1)
    assume_tariff(str(EXAMPLE_TARIFF), folder / "tariff.yaml", first, time_zone)
    typer.echo(
        f"{folder / 'tariff.yaml'}: put your own prices in place of the example's, or no day is opened"
    )


def _describe_tariff(folder: Path, stated: Tariff) -> None:
    """Say what the operator must still check or deliver for a tariff."""
    typer.echo(f"{folder / 'tariff.yaml'}: see that it has all your prices, and how long it holds")
    if stated.spot is None:
        return
    if not stated.spot.is_url:
        typer.echo(f"{folder / stated.spot.prices}: the market reads its spot prices here; deliver them")
    elif stated.spot.token_file:
        typer.echo(f"{folder / stated.spot.token_file}: put the token for the spot prices here")
