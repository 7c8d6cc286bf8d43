"""The cache of decoded homes."""

import sys
import weakref
from contextlib import closing

import pytest

from market.billing.customers import Customer
from market.households.household import Household
from market.storage.records import Records


@pytest.fixture
def records(tmp_path):
    with closing(Records(f"sqlite:///{tmp_path / 'records.db'}")) as records:
        records.put_households(Household(home=name, meter=name) for name in ("anna", "bob"))
        yield records


@pytest.fixture
def other_process(records, tmp_path):
    with closing(Records(f"sqlite:///{tmp_path / 'records.db'}")) as other:
        yield other


def test_only_a_changed_home_is_decoded_again(records, other_process):
    before = records.households_of(["anna", "bob"])
    other_process.change_household("bob", connection_kw=20.0)
    assert records.households_of(["bob"])["bob"].connection_kw == 20
    assert records.households_of(["anna"])["anna"] is before["anna"]


def test_a_customer_is_decoded_once_and_stays_in_memory_only_while_it_is_used(records, other_process):
    other_process.put_households([], customers={"anna": Customer(name="Anna"), "bob": Customer(name="Bob")})
    before = records.customers()
    other_process.put_households([], customers={"bob": Customer(name="Robert")})
    assert records.customers()["anna"] is before["anna"]
    assert records.customers()["bob"].name == "Robert"
    anna = weakref.ref(before.pop("anna"))
    assert anna() is None


def test_an_erased_home_is_not_kept_in_memory(records):
    uncached = records.household("anna")
    anna = records.households_of(["anna"])["anna"]
    records.erase("anna")
    assert sys.getrefcount(anna) == sys.getrefcount(uncached)


def test_a_home_that_another_process_has_erased_is_dropped(records, other_process):
    uncached = records.household("anna")
    anna = records.households_of(["anna"])["anna"]
    other_process.erase("anna")
    assert records.households_of(["anna"]) == {}
    assert sys.getrefcount(anna) == sys.getrefcount(uncached)
