"""Meter and certificates: the readings received from a home's meter, and the certificates of both."""

from datetime import date, timedelta
from typing import Final

import msgspec
from flask import Blueprint

from chaincode.registry.records import HomeId, Installation, Meter, MeterId
from identity.parsing import parse
from market.households.readings import Source
from market.meter_files.curves.quality import Quality
from market.portal.context import Portal, own_household, the_portal
from market.portal.home.custody import custody_of
from market.portal.home.meter_certificates import Existence, MeterChain, chain_of, existence_of
from market.portal.key_tree import draw_tree
from market.portal.responses import PageResponse, show
from market.portal.signing import client_of
from network.client import ClientError, Refused
from network.transactions import Signer

bp = Blueprint("meter", __name__)
bp.add_app_template_global(draw_tree)

LOOKS_BACK: Final = timedelta(days=60)


class HomeMeter(msgspec.Struct, frozen=True, kw_only=True):
    """A home's meter, and its own certificate.

    Fields
    ------
    measured_on : the last of 60 days that its meter has measured completely
    certified : its meter as the ledger knows it; None if it knows none, or is not reached
    certified_by, certified_until_s : of the home's certificate
    chain : None if the utility does not have the meter's certificates
    existence : None without `certified`
    """

    meters: tuple[str, ...]
    measured_on: date | None
    is_reached: bool
    certified: Meter | None
    party_id: str
    certified_by: str
    certified_until_s: int
    chain: MeterChain | None
    existence: Existence | None


@bp.get("/home/meter", endpoint="show")
@bp.get("/home/meter.json", endpoint="as_json")
def meter() -> PageResponse[HomeMeter]:
    """Show the home's meter and certificates."""
    portal = the_portal()
    household = own_household()
    home = household.home
    now_s = int(portal.now_s())
    days = portal.records.readings(
        now_s - int(LOOKS_BACK.total_seconds()), now_s, source=Source.METER, home=home
    )
    day_of = portal.town.settings.calendar.day
    measured = [
        start_s
        for start_s, readings in days.items()
        if readings[home].quality.count(Quality.MEASURED) == len(portal.slots_of(day_of(start_s)))
    ]
    own: Signer = portal.town.member(home)
    try:
        own = custody_of(portal, home).browser or own
        certified, existence = _certified(portal, home)
        is_reached = True
    except ClientError as error:
        certified, existence = None, None
        is_reached = isinstance(error, Refused) and error.code == "NOT_FOUND"
    certificate = parse(own.chain[0])
    figures = HomeMeter(
        meters=household.meters,
        measured_on=portal.local(max(measured)).date() if measured else None,
        is_reached=is_reached,
        certified=certified,
        party_id=portal.town.party(home),
        certified_by=certificate.organisation,
        certified_until_s=certificate.not_after_s,
        chain=chain_of(portal, household, certified),
        existence=existence,
    )
    return show("meter.html", figures)


def _certified(portal: Portal, home: str) -> tuple[Meter, Existence]:
    with client_of(portal.town.member("auditor")) as client:
        found = client.evaluate(
            "registry:read_home_meter", HomeId(party_id=portal.town.party(home)), Installation
        )
        meter = client.evaluate("registry:read_meter", MeterId(lfdi=found.lfdi), Meter)
        return meter, existence_of(client, meter.lfdi)
