"""Helpers that several test files share."""

import asyncio

from msgspec.structs import replace

from identity.credentials import load_roots
from market.endpoint import Endpoint
from market.office.customers.lookup import tariff_choices
from market.office.documents.bill_proofs import prove_bills

METERS = {"ann": "AT1", "bob": "AT2", "cleo": "AT3"}


def endpoint_of(market):
    roots = load_roots(market.town.ledger().tls_path / "tls-ca.pem")
    return Endpoint(market.utility._route.addresses, roots, clock=market.clock.seconds)


async def prove(market, home):
    statements = market.records.statements(0, 2**40, home=home)
    choices = tariff_choices(market.town, market.records).get(home, ())
    return await asyncio.to_thread(prove_bills, market.town, endpoint_of(market), statements, choices=choices)


def with_state(proof, **changes):
    return replace(proof, state=replace(proof.state, **changes))


def with_value(proof, prefix, change):
    values = list(proof.state.values)
    place = next(place for place, each in enumerate(values) if each.key.startswith(prefix))
    values[place : place + 1] = change(values[place])
    return with_state(proof, values=values)
