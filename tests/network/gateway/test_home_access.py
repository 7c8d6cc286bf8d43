"""A gateway that is closed to homes shows them their own records and the public ones, on every route."""

import grpc
import pytest

from chaincode.accounts import keys as account_keys
from chaincode.accounts.records import Transfer
from chaincode.api.state import HistoryRequest
from chaincode.auction.batch_records import BatchRef
from chaincode.installed import CONTRACTS
from chaincode.metering import keys as metering_keys
from chaincode.registry.records import Client as KnownClient
from chaincode.services import keys as services_keys
from chaincode.transactive import keys as session_keys
from network.client import Client, Refused
from network.consortium.create import settings_of
from network.consortium.spec import parse_spec
from network.gateway import GatewayThread, home_access
from network.wire import cometbft_pb2
from network.wire import gateway_pb2 as wire
from network.wire.gateway_pb2_grpc import GatewayStub
from tests.network.community import Community
from tests.network.gateway.refused_calls import refused_call
from tests.network.notes import Note, key
from tools.reference.events import events_of
from wattloom.rpc.server import ServerNotStarted
from wattloom.yaml_form import FieldError

ROLES = {"anna": "home", "bert": "home", "carl": "home", "meter": "meter", "clerk": "auditor"}


@pytest.fixture
def community():
    return Community()


@pytest.fixture
def folder(tmp_path, community):
    return community.create_ledger(tmp_path / "ledger", accounts=("anna", "bert", "carl"))


@pytest.fixture
def gateway(engine, tls):
    with GatewayThread(engine, tls=tls, closed_to_homes=True) as gateway:
        yield gateway


@pytest.fixture
def clients(gateway, community, ca_pem):
    """Clients by name, after bert has paid carl and anna, and has written a note with a plug-in."""
    made = {
        name: Client([gateway.address], ca_certificate=ca_pem, identity=community.member(name, role))
        for name, role in ROLES.items()
    }
    for payee in ("carl", "anna"):
        made["bert"].submit("accounts:transfer", Transfer(payee=community.party(payee), amount_nano=7))
    for _ in range(2):  # the second block proves the first
        made["bert"].submit("notes:write", Note(name="n", text="hills.anna"))
    yield made
    for client in made.values():
        client.close()


def all_events(client):
    return list(client.events(1, to_height=client.describe().height))


def test_a_home_gets_its_own_events_without_the_ids_that_would_reveal_results(clients):
    [event] = all_events(clients["anna"])
    assert event.payload == b'{"amount_nano":7,"payee":"hills.anna","payer":"hills.bert"}'
    assert event.tx_id == ""
    assert event.is_last


def test_a_meter_gets_no_homes_events_and_an_auditor_gets_all(clients):
    assert all_events(clients["meter"]) == []
    assert len([event for event in all_events(clients["clerk"]) if event.tx_id]) == 6


@pytest.mark.parametrize("name", ["anna", "meter"])
def test_a_home_gets_each_blocks_time_without_its_contents(clients, name):
    height = clients["clerk"].describe().height
    whole, own = (list(clients[reader].blocks(1, to_height=height)) for reader in ("clerk", name))
    assert [block.block_time_s for block in own] == [block.block_time_s for block in whole]
    assert any(b"hills.carl" in block.block for block in whole)
    assert not any(block.results for block in own)
    fields = {
        field.name for block in own for field, _ in cometbft_pb2.Block.FromString(block.block).ListFields()
    }
    assert fields == {"header"}


def test_a_home_proves_its_own_account(clients):
    assert clients["anna"].prove_state([("accounts", account_keys.account("hills.anna"))]).values


@pytest.mark.parametrize(
    "record",
    [("accounts", "account/hills.bert"), ("accounts", "account/hills.nobody"), ("notes", key("n"))],
    ids=["a neighbour's", "an absent one", "a plug-in's"],
)
def test_other_records_are_withheld_whether_they_exist_or_not(clients, record):
    with pytest.raises(Refused) as refusal:
        clients["anna"].prove_state([record])
    assert refusal.value.code == "WITHHELD"
    assert len(clients["clerk"].prove_state([record]).values) == ("nobody" not in record[1])


def test_a_home_gets_no_history_of_a_plug_ins_record(clients):
    asked = HistoryRequest(contract="notes", key=key("n"))
    codes = {}
    for name in ("anna", "clerk"):
        with pytest.raises(Refused) as refusal:
            clients[name].evaluate("ledger:history", asked, dict)
        codes[name] = refusal.value.code
    assert codes == {"anna": "WITHHELD", "clerk": "INVALID_ARGUMENT"}  # the notes declare no history


def test_a_home_gets_no_batch_of_its_neighbours_orders(clients):
    asked = BatchRef(market_id="hills", slot_start_s=0, position="0000000001.000000")
    codes = {}
    for name in ("anna", "clerk"):
        with pytest.raises(Refused) as refusal:
            clients[name].evaluate("auction:read_batch", asked, dict)
        codes[name] = refusal.value.code
    assert codes == {"anna": "WITHHELD", "clerk": "NOT_FOUND"}


def test_it_is_refused_on_a_ledger_that_strangers_may_read(engine, tls):
    with pytest.raises(ServerNotStarted, match="strangers may read"):
        GatewayThread(engine, tls=tls, open_reading=True, closed_to_homes=True).__enter__()
    engine.anybody_may_read = lambda: True
    with pytest.raises(ServerNotStarted, match="strangers may read"):
        GatewayThread(engine, tls=tls, closed_to_homes=True).__enter__()
    with pytest.raises(FieldError, match="closed_to_homes"):
        parse_spec("observers: open\nparameters: {closed_to_homes: true}")


def test_after_a_vote_to_open_the_ledger_it_serves_no_stranger_and_stops_claiming_to_be_closed(
    engine, gateway, ca_pem
):
    with grpc.secure_channel(gateway.address, grpc.ssl_channel_credentials(ca_pem)) as channel:
        stub = GatewayStub(channel)
        assert stub.Describe(wire.DescribeRequest()).closed_to_homes
        engine.anybody_may_read = lambda: True
        with refused_call() as told:
            next(stub.Blocks(wire.BlocksRequest(from_height=1)))
        assert told.reason == "READER_UNKNOWN"
        assert not stub.Describe(wire.DescribeRequest()).closed_to_homes


def test_a_networks_file_closes_all_its_nodes():
    spec = parse_spec("parameters: {closed_to_homes: true}")
    keys = {node.name: type("Known", (), {"node_id": "ab" * 20}) for node in spec.nodes()}
    assert [node.closed_to_homes for node in settings_of(spec, keys)] == [True] * 4


ANNA = KnownClient(
    client_id="ab" * 32,
    party_id="hills.anna",
    organisation="hills",
    role="home",
    attributes={},
    not_before_s=0,
    not_after_s=0,
    public_key=b"",
)


@pytest.mark.parametrize(
    ("contract", "key_of"),
    [
        ("metering", lambda party: metering_keys.bill(party, 0)),
        ("metering", lambda party: metering_keys.commitment(party, 0, "signed")),
        ("metering", lambda party: metering_keys.traded(party, 0)),
        ("metering", lambda party: metering_keys.split_bill(party, 0)),
        ("services", lambda party: services_keys.promise(party, 0, "anna")),
    ],
)
def test_a_home_may_prove_the_records_of_its_own_bill_and_not_those_of_similar_names(contract, key_of):
    assert home_access.may_prove(ANNA, contract, key_of("hills.anna"))
    for other in ("hills.bert", "hills.anna2", "dales.anna"):
        assert not home_access.may_prove(ANNA, contract, key_of(other))


def test_a_home_may_not_prove_a_sessions_prices_which_hold_each_homes_cost():
    assert not home_access.may_prove(ANNA, "transactive", session_keys.prices("day"))


def test_the_tables_name_only_events_that_exist():
    for table in (home_access.PUBLIC_EVENTS, home_access.OWN_EVENTS):
        for contract, names in table.items():
            emitted = {name for name, _ in events_of(contract)} | {
                "planned",
                "settled",
            }  # named by a variable
            assert set(names) <= emitted
    assert home_access.PUBLIC_RECORDS.keys() | home_access.OWN_RECORDS.keys() <= CONTRACTS.keys()


def test_no_public_event_has_a_field_for_a_party_and_each_own_event_has_one():
    parties = {"party_id", "payer", "payee"}
    for contract in CONTRACTS:
        for name, payload in events_of(contract):
            names_party = not parties.isdisjoint(payload.__struct_fields__)
            if name in home_access.PUBLIC_EVENTS.get(contract, ()):
                assert not names_party, name
            if name in home_access.OWN_EVENTS.get(contract, ()):
                assert names_party, name
