"""The parameters of a new `market.toml`."""

import tomllib

import pytest

from identity.certificates import Authority
from market.storage.countries import ON_DEMAND_TEMPLATE
from market.storage.folder import Town
from market.storage.membership import Membership
from market.storage.settings import OFFICIAL_TEMPLATE, TEMPLATE, SettingsError

NAMES = {
    "organisation": "east",
    "chain_id": "valley",
    "time_zone": "UTC",
    "tariff": "t.yaml",
    "address": "a:1",
}


@pytest.fixture
def membership():
    authority = Authority.create("east CA", organisation="east", not_before_s=0)
    return Membership(authority, "valley", ["east:7460", "[::1]:7460"], b"", pace=300)


def test_each_parameter_changes_only_its_own_setting():
    trading = {"kind": "peer-to-peer", "coordination": "admm", "market": "n" * 32}
    expected = tomllib.loads(TEMPLATE.substitute(**NAMES))
    expected["trading"] |= trading
    expected["day"]["invoices_on"] = 20
    expected |= {"language": "de", "co2_g_per_kwh": 0}
    text = TEMPLATE.substitute(**NAMES, **trading, invoices_on=20, language="de", co2_g_per_kwh=0)
    assert tomllib.loads(text) == expected


@pytest.mark.parametrize("template", [TEMPLATE, OFFICIAL_TEMPLATE, ON_DEMAND_TEMPLATE])
def test_gateways_replace_the_address_of_a_market_on_a_network(template, membership):
    settings = tomllib.loads(template.substitute(**NAMES, network=membership.parameters()))
    assert settings["ledger"] == {"gateways": ["east:7460", "[::1]:7460"], "gateway_ca": "tls-ca.pem"}


def test_the_gate_closes_earlier_on_a_fast_clock(membership):
    settings = tomllib.loads(TEMPLATE.substitute(**NAMES, network=membership.parameters()))
    assert settings["trading"]["gate_closure_minutes"] == 20


def test_a_member_of_a_network_is_not_created_without_gateways(tmp_path, membership):
    with pytest.raises(SettingsError, match="name the gateways"):
        Town.create(tmp_path / "town", TEMPLATE.substitute(**NAMES), now_s=0, membership=membership)
    assert not (tmp_path / "town").exists()
