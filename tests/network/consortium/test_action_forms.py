"""Every action can be proposed in ordinary units, without JSON."""

import json
from datetime import UTC, datetime, timedelta
from typing import get_args
from zoneinfo import ZoneInfo

import pytest

from chaincode.accounts.records import Amount, Party, Transfer
from chaincode.api.versions import NEWEST_RULES
from chaincode.governance.messages import AnyAction, Parameters, SetParameters
from chaincode.governance.parameters import GROUPS, values_of
from identity.certificates import Authority
from network.consortium import processes
from network.consortium.action_fields import Kind, show_value
from network.consortium.action_forms import FORMS, PARAMETERS, parse_form
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.effects import read_issuer
from network.consortium.errors import FieldRefused
from network.consortium.governance import administrator_client, gateway_client, upgrade_time_s
from network.consortium.spec import parse_spec
from tests.network.community import Community
from tests.network.consortium.shell import assert_mistake, run
from tests.network.waiting import wait_for


def test_every_action_has_a_form_and_every_parameter_a_field_of_its_own():
    assert FORMS.keys() == {kind.__struct_config__.tag for kind in get_args(AnyAction)}
    defaults = values_of(SetParameters(**{group: record() for group, record in GROUPS.items()}))
    assert PARAMETERS.keys() == defaults.keys()
    assert len({field.name for field in PARAMETERS.values()}) == len(defaults)


@pytest.mark.parametrize(
    ("action", "name", "typed", "value"),
    [
        ("set_parameters", "hold", "3 d", 259_200),
        ("set_parameters", "gate_closure", "1.5h", 5_400),
        ("set_parameters", "exchange", "6.25", 62_500),
        ("set_parameters", "block_max", "8 MiB", 8_388_608),
        ("upgrade", "at", "2027-03-01 02:00", 1_803_862_800),
        ("upgrade", "at", "2027-03-01T01:00+00:00", 1_803_862_800),
    ],
)
def test_a_value_is_converted_exactly(action, name, typed, value):
    assert parse_form(action, {name: typed}, ZoneInfo("Europe/Vienna")) == {name: value}


@pytest.mark.parametrize("typed", ["2.000", "2,000", "-1", "1e6", "2 d", "NaN", "9" * 12, "٢", ""])
def test_an_amount_that_is_doubtful_is_refused_with_its_field(typed):
    with pytest.raises(FieldRefused, match=r"^limit: "):
        parse_form("set_issuing_limit", {"member": "hill", "limit": typed})


@pytest.mark.parametrize(
    ("typed", "words"),
    [
        ({"hold": "30 min"}, "hold: must be between 1 h and 90 d"),
        ({"hold": "3"}, "hold: write a duration"),
        ({"trees": "10.000"}, "trees: write a whole number"),
        ({}, "at least one field"),
    ],
)
def test_a_refusal_speaks_in_ordinary_units(typed, words):
    with pytest.raises(FieldRefused, match=words):
        parse_form("set_parameters", typed)


@pytest.mark.parametrize("typed", ["2500,50", "20.000", "2 000"])
def test_a_decimal_comma_or_a_thousands_separator_is_named_as_the_mistake(typed):
    with pytest.raises(FieldRefused, match="without thousands separators, and with a decimal point"):
        parse_form("set_issuing_limit", {"member": "hill", "limit": typed})


def test_no_value_is_rounded_when_it_is_shown():
    assert str(show_value(Kind.MONEY, 2 * 10**15)) == "2,000,000.00"
    assert str(show_value(Kind.MONEY, 1)) == "0.000000001"
    assert str(show_value(Kind.DURATION, 3_660)) == "61 min"
    assert str(show_value(Kind.PRICE, 62_500)) == "6.25 cents per kWh"


class Members:
    def __init__(self, network):
        self.network, self.proposed = network, set()

    def propose(self, action, *fields):
        return run("propose", self.network.path, action, *fields, "--as", "a")

    def agree(self, action, *fields):
        """Propose and pass an action, and return what its proposer was told."""
        made = self.propose(action, *fields)
        assert made.exit_code == 0, made.output
        number = int(made.stdout.split()[1])
        for name in "dcba":
            self.catch_up(name, number)
            voted = run("vote", self.network.path, number, "--as", name)
            if "is executed" in voted.stdout:
                break
        assert "is executed" in voted.stdout, voted.output
        self.proposed.add(action)
        return made.stderr

    def catch_up(self, name, number):
        with administrator_client(self.network, name) as client:
            wait_for(
                lambda: (
                    len(client.evaluate("governance:list_proposals", {"limit": 50}, dict)["items"]) >= number
                ),
                "the member has the proposal",
            )

    def submit(self, identity, function, argument):
        with gateway_client(
            self.network, self.network.nodes()[:1], identity=identity, patience_s=60
        ) as client:
            client.submit(function, argument)


@pytest.mark.long
def test_each_action_is_carried_out_by_a_command_without_json(engine_program, tmp_path):
    spec = parse_spec("{organisations: [a, b, c, d, e], parameters: {heartbeat_s: 1}}")
    network = create_network(with_free_ports(spec), tmp_path / "net")
    nodes, members = network.nodes(), Members(network)
    try:
        processes.start(nodes)
        change_numbers(members)
        change_manufacturers(members, tmp_path)
        change_nodes(members, tmp_path)
        remove_a_creditor(members)
    finally:
        processes.stop(nodes)
    assert members.proposed == FORMS.keys()


def change_numbers(members):
    tried = members.propose("set_issuing_limit", "member=a", "limit=0", "--dry-run")
    assert "could grant no further credit" in tried.stderr
    assert json.loads(run("proposals", members.network.path, "--json").stdout) == []
    assert_mistake(members.propose("set_issuing_limit", "member=z", "limit=1"), "check the name", status=1)
    assert_mistake(members.propose("set_issuing_limit", "who=a"), "member, limit")
    said = members.agree("set_issuing_limit", "member=a", "limit=2000000.50")
    assert "a may be liable for up to 2,000,000.50." in said
    assert "voted: nobody; not yet: a, b, c, d, e; open until" in said
    assert "sets hold: 3 d -> 2 d" in members.agree("set_parameters", "hold=2d", "exchange=7.5")
    assert "sets call_depth: 100 (unchanged)" in members.agree("set_plugin_budget", "steps=2000000")
    begins = (datetime.now(UTC) + timedelta(days=2)).replace(microsecond=0)
    said = members.agree("upgrade", f"rules={NEWEST_RULES + 1}", f"at={begins.isoformat()}")
    assert "have not declared that they are ready: a, b, c, d, e" in said
    with administrator_client(members.network, "a") as client:
        market = client.evaluate("governance:read_parameters", None, Parameters).market
        assert (market.hold_s, market.exchange_nano_per_wh) == (172_800, 75_000)
        assert read_issuer(client, "a").limit_nano == 2_000_000_500_000_000
        assert upgrade_time_s(client) == begins.timestamp()
    members.agree("cancel_upgrade")


def change_manufacturers(members, folder):
    Authority.create("acme root", organisation="acme", not_before_s=10**9, path_length=1).save(
        folder / "acme"
    )
    assert_mistake(members.propose("add_manufacturer", f"certificate={folder}/acme/ca.key"), "PEM file")
    members.agree("add_manufacturer", f"certificate={folder}/acme/ca.pem")
    members.agree("remove_manufacturer", "manufacturer=acme")


def change_nodes(members, folder):
    path = members.network.path
    run("invite", path, "--out", folder / "invitation.json")
    applied = run(
        "apply", folder / "hill", folder / "invitation.json", "--organisation", "hill", "--host", "127.0.0.1"
    )
    application = f"application={folder}/hill/hill.application.json"
    fingerprint = f"fingerprint={applied.stdout.split()[-1]}"
    assert_mistake(
        members.propose("add_organisation", application, "fingerprint=00"), "warn the other members"
    )
    members.agree("add_organisation", application, fingerprint)
    members.agree("set_observers", application, fingerprint)
    members.agree("add_validator", application, fingerprint)
    members.agree("remove_validator", "node=hill-1")
    run("add-observer", path, "--organisation", "a", "--name", "a-2")
    members.agree("set_observers", "add=a-2")
    assert "could then stop the ledger alone: a" not in members.agree(
        "add_validator", "node=a-2", "instead_of=a-1"
    )
    assert_mistake(members.propose("reinstate_validator", "node=e-1"), "NOT_SUSPENDED", status=1)
    run("add-observer", path, "--organisation", "e", "--name", "spare")
    # A restore gives a node a new key in this way. The running node has read its old one.
    members.network.node("spare").validator_key_path.replace(members.network.node("e-1").validator_key_path)
    assert "It gets a new key." in members.agree("reinstate_validator", "node=e-1")


def remove_a_creditor(members):
    network = members.network
    debtor, creditor = (Community(Authority.load(network.organisation_path(name))) for name in "ae")
    ann, bank = debtor.member("ann"), debtor.member("bank", "settlement-agent")
    members.submit(ann, "accounts:open", Party(party_id="a.ann"))
    members.submit(creditor.member("bob"), "accounts:open", Party(party_id="e.bob"))
    members.submit(bank, "accounts:mint", Amount(party_id="a.ann", amount_nano=40 * 10**9))
    members.submit(ann, "accounts:transfer", Transfer(payee="e.bob", amount_nano=40 * 10**9))
    assert "a owes e 40.00" in members.agree("remove_organisation", "member=e")
    members.agree("book_payment", "debtor=a", "creditor=e", "amount=15.50")
    assert "a owes e 24.50" in run("checklist", network.path, "e").stdout
