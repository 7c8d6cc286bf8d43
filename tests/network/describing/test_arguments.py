import pytest

from chaincode.api import Int64Array
from chaincode.auction.messages import SetTariff
from chaincode.governance.messages import Propose
from chaincode.registry.records import Home
from network.describing.arguments import ArgumentMalformed, as_argument, read_object
from network.transactions import MAX_TRANSACTION_BYTES

TARIFF = {"market_id": "valley", "day_start_s": 0, "grid_nano_per_wh": [1, 2], "feed_in_nano_per_wh": [-1]}


def test_packed_integers_may_be_written_as_a_list_or_as_the_ledger_does():
    tariff = as_argument(TARIFF | {"feed_in_nano_per_wh": Int64Array([-1]).pack()}, SetTariff, at_s=0)
    assert tariff.grid_nano_per_wh == Int64Array([1, 2])
    assert tariff.feed_in_nano_per_wh == Int64Array([-1])


@pytest.mark.parametrize(
    ("record", "argument", "sentence"),
    [
        (Home, {"party_id": "north.ann"}, "limit_wh: is missing; expected integer (energy in an hour, whole"),
        (Home, {"party_id": "north.ann", "limit_wh": 10**9}, "limit_wh: is wrong; expected integer (energy"),
        (Home, {"party_id": "north.ann", "limit_wh": 1.5}, "0 to 10^6), such as 1000"),
        (Home, {"party_id": "north.ann", "limit": 5}, "limit: is unknown; did you mean limit_wh?"),
        (Home, {"name": "north.ann"}, "name: is unknown; Home has party_id, limit_wh"),
        (SetTariff, TARIFF | {"grid_nano_per_wh": [2**63]}, "grid_nano_per_wh: is wrong; expected list of"),
        (SetTariff, TARIFF | {"grid_nano_per_wh": [True]}, "such as [200000]"),
        (
            Propose,
            {"action": {"type": "fly"}},
            'action.type: is wrong; expected "add_manufacturer" or',
        ),
        (Propose, {"action": {}}, "action.type: is missing"),
        (
            Propose,
            {"action": {"type": "set_parameters", "existence": {"witnesses": 0}}},
            "action.existence.witnesses: is wrong; expected integer (how many meters are drawn",
        ),
    ],
)
def test_a_wrong_field_is_named_with_what_to_write(record, argument, sentence):
    with pytest.raises(ArgumentMalformed) as refusal:
        as_argument(argument, record, at_s=0)
    assert sentence in str(refusal.value)


def test_json_that_no_transaction_can_carry_is_refused_unread():
    with pytest.raises(ArgumentMalformed, match="larger than a transaction"):
        read_object(b'{"a": "' + b"a" * MAX_TRANSACTION_BYTES + b'"}')
