"""A gateway shows homes their own records and the public ones, on every route."""

import pytest

from chaincode.accounts import keys as account_keys
from chaincode.accounts.records import Transfer
from chaincode.api.state import HistoryRequest
from chaincode.api.versions import HASHES_SALTED
from chaincode.auction.batch_records import BatchRef
from chaincode.installed import CONTRACTS
from chaincode.metering import keys as metering_keys
from chaincode.metering.records import PeriodRef
from chaincode.registry.records import Client as KnownClient
from chaincode.services import keys as services_keys
from chaincode.transactive import keys as session_keys
from network.application.salts import result_salt
from network.chain.block import Block, TxResult, results_hash
from network.client import Client, Refused
from network.consortium.create import create_network
from network.consortium.spec import parse_spec
from network.gateway import GatewayThread, Limits, callers, home_access
from network.state.buckets import SECRET_KEY
from network.wire import cometbft_pb2, ledger_pb2
from tests.network.community import Community
from tests.network.notes import Note, key
from tools.reference.events import events_of

ROLES = {"anna": "home", "bert": "home", "carl": "home", "meter": "meter", "clerk": "auditor"}


@pytest.fixture
def community():
    return Community()


@pytest.fixture
def folder(tmp_path, community):
    return community.create_ledger(tmp_path / "ledger", accounts=("anna", "bert", "carl"))


@pytest.fixture
def gateway(engine, tls):
    with GatewayThread(engine, tls=tls) as gateway:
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


def test_a_header_does_not_confirm_a_guess_at_a_neighbours_result(clients, community):
    paid = clients["bert"].submit("accounts:transfer", Transfer(payee=community.party("carl"), amount_nano=7))
    [following] = clients["anna"].blocks(paid.height + 1, to_height=paid.height + 1)
    [whole] = clients["clerk"].blocks(paid.height, to_height=paid.height)
    stated = cometbft_pb2.Block.FromString(following.block).header.last_results_hash
    [raw] = Block.decode(whole.block).txs

    assert stated != results_hash([TxResult(data=paid.data)])
    assert stated == results_hash([TxResult(0, paid.data, *result_salt(raw, HASHES_SALTED))])


def test_the_first_transaction_of_an_organisation_salts_the_state_and_a_homes_does_not(clients):
    secret = ("ledger", SECRET_KEY)
    assert not clients["clerk"].prove_state([secret]).values

    height = clients["clerk"].submit("notes:write", Note(name="n")).height
    next(clients["clerk"].blocks(height + 1))
    assert clients["clerk"].prove_state([secret]).values
    assert clients["anna"].prove_state([("accounts", account_keys.account("hills.anna"))]).values
    with pytest.raises(Refused, match="WITHHELD"):
        clients["anna"].prove_state([secret])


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


def test_a_member_gets_no_sums_of_an_official_split_which_would_show_a_corrected_value(clients):
    month = PeriodRef(organisation="hills", slot_start_s=0)
    for name, code in (("anna", "WITHHELD"), ("clerk", "NOT_FOUND")):
        with pytest.raises(Refused, match=code):
            clients[name].evaluate("metering:read_split", month, dict)
    with pytest.raises(Refused, match="WITHHELD"):
        clients["anna"].prove_state([("metering", metering_keys.split("hills", 0))])


def test_a_vote_makes_the_ledger_public_and_another_closes_it_again(engine, clients):
    anna, neighbours_account = clients["anna"], ("accounts", "account/hills.bert")
    assert anna.describe().closed_to_homes

    engine.anybody_may_read = lambda: True
    assert not anna.describe().closed_to_homes
    assert len(all_events(anna)) == 6
    assert anna.prove_state([neighbours_account]).values

    engine.anybody_may_read = lambda: False
    assert len(all_events(anna)) == 1
    with pytest.raises(Refused, match="WITHHELD"):
        anna.prove_state([neighbours_account])


def test_an_open_stream_is_filtered_soon_after_the_members_have_closed_the_ledger(
    engine, community, monkeypatch
):
    monkeypatch.setattr(callers, "CHECK_AGAIN_S", 0)
    public = [True]
    signed = community.reader("anna", role="home")
    counted = callers.Callers(Limits(), callers.MemberNames(engine))
    reader = callers.Reader(signed, engine, counted, is_public=lambda: public[0])
    assert reader.home is None

    public[0] = False
    reader.check()
    assert reader.home.party_id == "hills.anna"


@pytest.mark.parametrize("value", ["true", "false"])
def test_the_setting_of_release_0_10_is_ignored_in_a_network_file_and_in_a_nodes_settings(tmp_path, value):
    spec = parse_spec(f"parameters: {{closed_to_homes: {value}, heartbeat_s: 7}}")
    assert spec == parse_spec("parameters: {heartbeat_s: 7}")

    node = create_network(spec, tmp_path / "net").nodes()[0]
    settings = node.settings()
    stored = node.settings_path.read_text().replace("{", f'{{"closed_to_homes": {value},', 1)
    node.settings_path.write_text(stored)
    assert node.settings() == settings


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


@pytest.mark.parametrize(
    ("payload", "is_shown"),
    [
        (b'{"party_id":"hills.anna","reading_wh":5}', True),
        (b'{"party_id":"hills.bert","text":"hills.anna"}', False),
        (b'{"party_id":["hills.anna","hills.bert"]}', False),
        (b'{"reading_wh":5}', False),
    ],
)
def test_a_home_gets_the_events_of_a_plug_in_that_name_it_as_their_party(payload, is_shown):
    event = ledger_pb2.Event(contract="board", name="reported", payload=payload)
    assert home_access.may_see(ANNA, event) is is_shown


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
