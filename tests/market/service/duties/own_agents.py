"""Homes whose agents run at home, in a market's session."""

from chaincode.registry.records import AgentKey
from identity.credentials import AgentIdentity, SigningKey
from market.agents.home_problem import build_home_problem
from market.homes.community_solver import CommunitySolver
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.service.duties.registration import usual_mandate
from market.transactive.participant import Participant
from market.transactive.waiting import await_session
from tests.chaincode.street_ledger import Kept
from tests.market.service.duties.support import NOON_S, energy_wh
from tests.market.service.town import FIRST, ZONE
from wattloom import DAY_S


async def move_home(market, name):
    """Give a home an agent with a key of its own; return a client under that key."""
    key = SigningKey.generate()
    mandate = usual_mandate(market.records.household(name), market.tariff, now_s=NOON_S)
    own = AgentKey(public_key=key.public_key.spki, mandate=mandate, until_s=NOON_S + 9 * DAY_S)
    await market.member(name).submit("registry:authorise_agent", own)
    identity = AgentIdentity(key, market.town.party(name))
    market.records.change_household(name, own_agent=identity.client_id)
    return market.utility.acting_as(identity)


async def plan_at_home(market, name, client, day=FIRST):
    slots, party_id, (load_wh, sun_wh) = market.slots_of(day), market.town.party(name), energy_wh(name)
    session_id = await await_session(client, party_id, slots.start)
    home = build_home_problem(
        Household(home=name, meter=name),
        market.tariffs(slots)[0],
        Outlook(slots, ZONE, None),
        load_kwh=load_wh / 1_000,
        sun_kwh=sun_wh / 1_000,
        state=DeviceState(),
    )
    return await Participant(client, party_id, Kept()).run(session_id, CommunitySolver.of([home]))
