import pytest

from chaincode.api.contract import Kind
from chaincode.api.errors import ChaincodeError, InvalidArgument
from chaincode.api.records import Record
from chaincode.installed import CONTRACTS
from chaincode.testing import MemoryLedger, caller
from network.describing.arguments import as_argument
from network.describing.examples import example, value_of
from network.describing.records import struct_of

TOMORROW_S = 1_798_761_600
FUNCTIONS = {
    f"{contract.name}:{each.name}": each
    for contract in CONTRACTS.values()
    for each in contract.functions.values()
    if each.kind is not Kind.TIMER and each.argument and issubclass(each.argument, Record)
}


@pytest.mark.parametrize("name", FUNCTIONS)
def test_every_function_takes_its_example(name):
    function = FUNCTIONS[name]
    argument = as_argument(example(function.argument, at_s=TOMORROW_S), function.argument, at_s=TOMORROW_S)
    if function.kind is Kind.TRANSACTION:
        ledger = MemoryLedger(CONTRACTS.values(), time_s=TOMORROW_S - 3_600)
        try:
            ledger.submit(caller("north.ann", next(iter(function.roles), "home")), name, argument)
        except InvalidArgument as refusal:
            pytest.fail(str(refusal))
        except ChaincodeError:
            pass  # an empty ledger lacks what it speaks of


@pytest.mark.parametrize("name", FUNCTIONS)
def test_the_example_of_each_field_fits_it(name):
    record = FUNCTIONS[name].argument
    fields = struct_of(record).fields
    whole = {each.name: value_of(each.name, each.type, at_s=TOMORROW_S) for each in fields}
    assert as_argument(whole, record, at_s=TOMORROW_S)
