"""A generated town on a test ledger, with the real service and portal."""

import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import date, timedelta
from random import Random
from typing import Final

import msgspec
import numpy as np
from flask import Flask
from flask.sessions import SecureCookieSessionInterface
from msgspec.structs import replace
from sqlalchemy import delete, insert

from loadtest.generator.process import Residents
from loadtest.generator.traffic import SLOT_S, Traffic
from loadtest.report.records import Kind
from loadtest.testbed.servers import CHAIN_ID, HOMES_OF, Servers
from market.agents.forecast.forecasts import LOAD_DAYS
from market.homes.checks import FloatArray
from market.households.consent import WITH_BALANCE
from market.households.household import Household
from market.households.readings import Reading, Source
from market.portal.database import MIGRATIONS, accounts
from market.simulation.replay.town import BATTERY, EXAMPLE_TARIFF, assume_tariff
from market.simulation.sample_homes.synthetic import LOAD_KWH, SUN_KWH
from market.storage.agenda import Duty, events_of
from market.storage.folder import Town
from market.storage.membership import Membership
from market.storage.own_prices import UTILITY_EXAMPLE_CENTS
from market.storage.settings import TEMPLATE
from market.tariffs.unit_slips import listed_cents
from market.units import to_wh
from wattloom import DAY_S
from wattloom.databases import Database
from wattloom.ports import free_address

SLOTS: Final = DAY_S // SLOT_S
NOON_S: Final = DAY_S // 2


@dataclass(frozen=True, slots=True)
class House:
    """A home with its devices, and what it uses and generates from a week ago until tonight, kWh."""

    household: Household
    load_kwh: FloatArray
    sun_kwh: FloatArray


@dataclass(frozen=True, slots=True)
class NoonTown:
    """A test town whose local time is noon; `at_home` lists the houses that run their own agent."""

    town: Town
    today: date
    names: list[str]
    at_home: list[House]

    @property
    def tomorrow(self) -> range:
        """The slots that the session plans."""
        return self.town.settings.slots_of(self.today + timedelta(days=1))


def make_town(servers: Servers, traffic: Traffic) -> NoonTown:
    """Make a town on a running ledger; its service plans a slot and opens the session as soon as it starts.

    Servers go by the machine's clock, since the live balance takes no other. So the town lies in the time
    zone in which it is noon.
    """
    now_s = int(time.time())
    offset_min = (NOON_S - now_s % DAY_S + now_s % SLOT_S) // 60
    zone = f"{'-' if offset_min < 0 else '+'}{abs(offset_min) // 60:02d}:{abs(offset_min) % 60:02d}"
    place = Membership(servers.authorities[HOMES_OF], CHAIN_ID, servers.addresses, servers.ca_pem)
    settings = TEMPLATE.substitute(
        organisation=HOMES_OF,
        chain_id=CHAIN_ID,
        time_zone=zone,
        tariff="tariff.yaml",
        slot_minutes=SLOT_S // 60,
        address=servers.addresses[0],
        network=place.parameters(),
    )
    town = Town.create(servers.path / "town", settings, now_s=now_s, membership=place)
    today = town.settings.calendar.day(now_s)
    assume_tariff(str(EXAMPLE_TARIFF), town.path / "tariff.yaml", today - timedelta(days=LOAD_DAYS), zone)
    with (town.path / "tariff.yaml").open("a") as tariff:  # the service opens no day at an example's prices
        tariff.write(f"confirmed_cents: [{listed_cents(sorted(UTILITY_EXAMPLE_CENTS))}]\n")
    houses = _houses(traffic.homes)
    at_home, hosted = houses[: traffic.agents], houses[traffic.agents :]
    town.add_homes([each.household for each in houses], now_s=now_s)
    with town.records() as records:
        records.put_households(_moved_home(town, each.household) for each in at_home)
        for number in range(LOAD_DAYS + 1):
            slots = slice(number * SLOTS, number * SLOTS + (SLOTS // 2 if number == LOAD_DAYS else SLOTS))
            midnight = town.settings.slots_of(today - timedelta(days=LOAD_DAYS - number)).start
            readings = {each.household.home: _reading(each, slots) for each in hosted}
            records.put_readings(midnight, readings, source=Source.LIVE)
        events = events_of(town.settings, today)
        noon_s = next(each.at_s for each in events if each.duty is Duty.SESSION)
        records.note(max(each for each in events if each.at_s < noon_s), "done")
    return NoonTown(town, today, [each.household.home for each in houses], at_home)


def start_portal(servers: Servers, made: NoonTown) -> None:
    """Start the town's portal, and write its address and the homes' credentials for Locust."""
    town = made.town
    address = free_address()
    servers.start(HOMES_OF, Kind.PORTAL, "market", "portal", str(town.path), f"--address={address}")
    servers.wait_for(HOMES_OF, Kind.PORTAL, "the portal of")
    cookies = sign_in_all(town, made.names)
    Random(0).shuffle(cookies)
    names = (each.household.home for each in made.at_home)
    keys = {name: str(town.keys / name / "agent.key") for name in names}
    file = servers.path / "residents.json"
    file.write_bytes(
        msgspec.json.encode(Residents(portal=f"http://{address}", agent_keys=keys, cookies=cookies))
    )
    servers.locust_options = [f"--residents={file}"]


def sign_in_all(town: Town, homes: Sequence[str]) -> list[str]:
    """Replace a test town's accounts by one for each home, and return their session cookies.

    To hash thousands of passwords would take minutes.
    """
    rows = [{"name": home, "home": home, "role": "home", "password": "", "sessions": 0} for home in homes]
    with closing(Database(town.accounts_url, migrations=MIGRATIONS)) as kept, kept.writing() as connection:
        connection.execute(delete(accounts))
        connection.execute(insert(accounts), rows)
    app = Flask(__name__)
    app.secret_key = (town.keys / "portal.key").read_bytes()
    signer = SecureCookieSessionInterface().get_signing_serializer(app)
    assert signer is not None
    session = {"_permanent": True, "id": "load", "number": 0, "day": int(time.time()) // DAY_S}
    return [signer.dumps({**session, "account": home}) for home in homes]


def _houses(homes: int) -> list[House]:
    """Generate houses, a third of them with solar panels and a battery, as in the town benchmark."""
    chance = np.random.default_rng(1)
    hours = np.arange((LOAD_DAYS + 1) * SLOTS) // 4
    houses = []
    for number in range(homes):
        name, has_sun = f"home{number + 1:05d}", number % 3 == 0
        usual_kwh = chance.uniform(0.6, 1.4) * LOAD_KWH[(hours + chance.integers(-2, 3)) % 24] / 4
        sun_kwh = has_sun * chance.uniform(4, 9) * SUN_KWH[hours % 24] / 4
        household = Household(home=name, meter=name, battery=BATTERY if has_sun else None)
        houses.append(House(household, usual_kwh * chance.uniform(0.5, 1.5, hours.size), sun_kwh))
    return houses


def _moved_home(town: Town, home: Household) -> Household:
    """Return the utility's record of a home that runs its own agent and joins the live balance."""
    key = town.agent(home.home).key.public_key.spki.hex()
    return replace(home, own_agent=key, battery=None, consents=WITH_BALANCE)


def _reading(house: House, slots: slice) -> Reading:
    load_wh = to_wh(house.load_kwh[slots])
    sun_wh = to_wh(house.sun_kwh[slots])
    return Reading(
        net_wh=(load_wh - sun_wh).tolist(),
        load_wh=load_wh.tolist(),
        sun_wh=sun_wh.tolist(),
        stored_wh=[0] * load_wh.size,
    )
