"""An unwrapped private value is found at any depth of a dict, and no correct argument is taken for one."""

import pytest

from chaincode.api import Context, Contract, Private, Record
from chaincode.api.records import encode
from network.client._schemas import require_sealed_by_schema
from tests.chaincode.plugins.private_bids import Price

FIELD = {"hash": "a" * 64, "payload_id": "b" * 64, "readers": ["north"]}
shapes = Contract("shapes", summary="Private fields in containers.")


class Open(Record, frozen=True, tag=True):
    price: Price


class Sealed(Record, frozen=True, tag=True):
    price: Private[Price]


class Shapes(Record, frozen=True):
    optional: Private[Price] | None
    number: Private[Price] | int
    by_name: dict[str, list[Private[Price]] | None]
    pair: tuple[Price, Private[Price]]
    either: Open | Sealed | None


@shapes.transaction()
def run(ctx: Context, request: Shapes) -> None: ...


def check(argument):
    require_sealed_by_schema(shapes.metadata(), "shapes:run", encode(argument))


@pytest.mark.parametrize(
    "around",
    [
        lambda value: {"optional": value, "number": 5},
        lambda value: {"optional": None, "number": value},
        lambda value: {"by_name": {"ann": None, "ben": [value]}},
        lambda value: {"pair": [{"nano": 1}, value], "either": {"type": "Open", "price": {"nano": 1}}},
        lambda value: {"either": {"type": "Sealed", "price": value}},
    ],
)
def test_only_the_unwrapped_value_is_refused(around):
    check(around(FIELD))
    with pytest.raises(ValueError, match="nothing was sent"):
        check(around({"nano": 5}))
