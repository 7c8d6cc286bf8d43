"""The cache of decoded homes."""

import sys
from contextlib import closing

import pytest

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
