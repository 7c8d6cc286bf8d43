"""Private fields on a `MemoryLedger`: first the cases of Fabric's sample, and then our own guards."""

from hashlib import sha256

import pytest
from msgspec import Raw
from msgspec.structs import replace

from chaincode.api import AlreadyExists, Forbidden, InvalidArgument, NotFound, Private
from chaincode.api.errors import PrivateDataErased, PrivateDataMalformed, PrivateDataUnavailable
from chaincode.api.private import MAX_VALUE_BYTES
from chaincode.api.records import encode
from chaincode.testing import MemoryLedger, caller
from tests.chaincode.plugins.private_assets import (
    APPRAISAL_LIFE_S,
    TRADERS,
    Agreement,
    Appraisal,
    AppraisalsDiffer,
    Asset,
    AssetId,
    Bid,
    Found,
    NewAsset,
    Properties,
    Selection,
    assets,
)

ANN = caller("north.ann", "trader")
NED = caller("north.ned", "trader")
SAM = caller("south.sam", "trader")
WIL = caller("west.wil", "trader")
ONE = AssetId(asset_id="one")
GREEN = Properties(kind="inverter", colour="moss green", size=20)
SALT = bytes(range(32))


def appraisal(who, value=500, salt=SALT):
    return Private.of(Appraisal(value=value), readers=[who.organisation], salt=salt)


def new_asset(asset_id="one", who=ANN, salt=SALT):
    properties = Private.of(GREEN, readers=TRADERS)
    return NewAsset(asset_id=asset_id, properties=properties, appraisal=appraisal(who, salt=salt))


def stored(ledger):
    return ledger.evaluate(WIL, "assets:read", ONE, Asset)


@pytest.fixture
def ledger():
    ledger = MemoryLedger([assets])
    ledger.submit(ANN, "assets:create", new_asset())
    return ledger


def test_both_traders_read_the_properties_and_only_the_owner_reads_the_appraisal(ledger):
    assert ledger.evaluate(ANN, "assets:read_properties", ONE, Properties) == GREEN
    assert ledger.evaluate(SAM, "assets:read_properties", ONE, Properties) == GREEN
    assert ledger.evaluate(ANN, "assets:read_appraisal", ONE, Appraisal).value == 500
    with pytest.raises(Forbidden):
        ledger.evaluate(SAM, "assets:read_appraisal", ONE, Appraisal)
    with pytest.raises(NotFound):
        ledger.evaluate(ANN, "assets:read_properties", AssetId(asset_id="none"), Properties)


def test_an_asset_needs_its_private_fields_an_id_and_a_free_key(ledger):
    for incomplete in (ONE, new_asset("")):
        with pytest.raises(InvalidArgument):
            ledger.submit(ANN, "assets:create", incomplete)
    with pytest.raises(AlreadyExists):
        ledger.submit(ANN, "assets:create", new_asset())
    assert len(ledger.payloads) == 2


@pytest.mark.parametrize(
    ("value", "options", "message"),
    [
        (replace(GREEN, kind=""), {}, "kind"),
        (Appraisal(value=0), {}, "value"),
        (replace(GREEN, colour="x" * MAX_VALUE_BYTES), {}, "at most 65536 bytes"),
        (GREEN, {"readers": []}, "readers"),
        (GREEN, {"readers": "north"}, "readers"),
        (GREEN, {"salt": b"1234"}, "salt"),
    ],
)
def test_a_wrong_private_value_is_refused_before_it_is_sent(value, options, message):
    with pytest.raises(ValueError, match=message):
        Private.of(value, **{"readers": TRADERS} | options)


def test_a_transfer_moves_the_asset_and_erases_the_sellers_appraisal(ledger):
    sellers = stored(ledger).appraisal
    ledger.submit(SAM, "assets:agree", Bid(asset_id="one", appraisal=appraisal(SAM)))
    assert ledger.evaluate(ANN, "assets:read_agreement", ONE, Agreement).buyer == "south.sam"
    ledger.submit(ANN, "assets:transfer", ONE)
    assert stored(ledger).owner == "south.sam"
    assert ledger.evaluate(SAM, "assets:read_appraisal", ONE, Appraisal).value == 500
    assert sellers.payload_id not in ledger.payloads
    with pytest.raises(NotFound):
        ledger.evaluate(ANN, "assets:read_agreement", ONE, Agreement)


def test_a_transfer_needs_the_owner_an_agreement_and_the_same_value(ledger):
    with pytest.raises(NotFound):
        ledger.submit(ANN, "assets:transfer", ONE)
    with pytest.raises(NotFound):
        ledger.submit(SAM, "assets:agree", Bid(asset_id="none", appraisal=appraisal(SAM)))
    ledger.submit(SAM, "assets:agree", Bid(asset_id="one", appraisal=appraisal(SAM, 499)))
    with pytest.raises(Forbidden):
        ledger.submit(SAM, "assets:transfer", ONE)
    with pytest.raises(AppraisalsDiffer):
        ledger.submit(ANN, "assets:transfer", ONE)
    ledger.submit(SAM, "assets:withdraw", ONE)
    assert len(ledger.payloads) == 2


def test_assets_are_selected_by_range_and_by_owner(ledger):
    ledger.submit(SAM, "assets:create", new_asset("two", SAM))

    def select(**selection):
        return ledger.evaluate(ANN, "assets:select", Selection(**selection), Found).properties

    assert select() == {"one": GREEN, "two": GREEN}
    assert select(first="a", before="two") == {"one": GREEN}
    assert select(owner="south.sam") == {"two": GREEN}
    assert select(owner="west.wil") == {}


def test_only_the_owner_purges_or_deletes_an_asset(ledger):
    with pytest.raises(Forbidden):
        ledger.submit(SAM, "assets:delete", ONE)
    ledger.submit(ANN, "assets:purge", ONE)
    assert ledger.payloads == {}
    with pytest.raises(PrivateDataErased):
        ledger.evaluate(SAM, "assets:read_properties", ONE, Properties)
    ledger.submit(ANN, "assets:delete", ONE)
    with pytest.raises(NotFound):
        stored(ledger)


def test_state_and_events_have_only_a_salted_hash(ledger):
    assert stored(ledger).appraisal.hash == sha256(SALT + b'{"value":500}').hexdigest()
    other = ledger.call(ANN, "assets:create", new_asset("two", salt=None), Asset)
    assert other.properties.hash != stored(ledger).properties.hash
    public = [value for values in ledger.committed.values.values() for value in values.values()]
    assert b"moss green" not in b"".join([*public, *(event.payload for event in ledger.events)])


def test_an_unsent_value_cannot_be_encoded_or_printed():
    with pytest.raises(TypeError):
        encode(new_asset())
    assert "moss" not in repr(new_asset())


def test_an_outsider_reads_only_where_the_contract_says_so(ledger):
    with pytest.raises(Forbidden, match="north or south"):
        ledger.evaluate(WIL, "assets:read_properties", ONE, Properties)
    assert ledger.evaluate(caller("west.ada", "auditor"), "assets:read_properties", ONE, Properties) == GREEN


def test_a_transaction_cannot_read_a_private_field(ledger):
    with pytest.raises(TypeError, match="only a query"):
        ledger.submit(ANN, "assets:peek", ONE)


@pytest.mark.parametrize("name", [b"payload_id", rb"\u0070ayload_id"])
@pytest.mark.parametrize("who", [NED, SAM])
def test_nobody_can_quote_the_field_of_another_caller(ledger, who, name):
    quoted = replace(stored(ledger).appraisal, readers=[who.organisation])
    bid = Raw(encode(Bid(asset_id="one", appraisal=quoted)).replace(b"payload_id", name))
    with pytest.raises(InvalidArgument, match="not the caller's own"):
        ledger.submit(who, "assets:agree", bid)
    with pytest.raises(InvalidArgument, match="not the caller's own"):
        ledger.evaluate(who, "assets:open_any", bid, Appraisal)


def test_a_value_is_erased_at_its_time_and_cannot_come_back_under_rules_6():
    ledger = MemoryLedger([assets], rules_version=6)
    ledger.submit(ANN, "assets:create", new_asset())
    ends_s = ledger.time_s + APPRAISAL_LIFE_S
    ledger.advance_to(ends_s - 1)
    ledger.submit(ANN, "assets:agree", Bid(asset_id="one", appraisal=appraisal(ANN)))  # asks for a later end
    assert ledger.evaluate(ANN, "assets:read_appraisal", ONE, Appraisal).value == 500
    ledger.advance_to(ends_s)
    with pytest.raises(PrivateDataErased):
        ledger.evaluate(ANN, "assets:read_appraisal", ONE, Appraisal)
    with pytest.raises(PrivateDataErased):
        ledger.submit(ANN, "assets:create", new_asset("two"))
    assert list(ledger.payloads) == [stored(ledger).properties.payload_id]


def test_a_missing_payload_stops_no_transaction(ledger):
    ledger.submit(SAM, "assets:agree", Bid(asset_id="one", appraisal=appraisal(SAM)))
    ledger.payloads.clear()
    ledger.submit(ANN, "assets:transfer", ONE)
    with pytest.raises(PrivateDataUnavailable, match="north or south"):
        ledger.evaluate(SAM, "assets:read_properties", ONE, Properties)


def test_a_value_of_another_type_is_refused_without_quoting_it(ledger):
    wrong = replace(new_asset("two"), appraisal=Private.of(GREEN, readers=["north"]))
    ledger.submit(ANN, "assets:create", wrong)
    with pytest.raises(PrivateDataMalformed) as refusal:
        ledger.evaluate(ANN, "assets:read_appraisal", AssetId(asset_id="two"), Appraisal)
    assert "colour" not in str(refusal.value)


def test_private_fields_need_rules_6():
    with pytest.raises(InvalidArgument, match="rules 6"):
        MemoryLedger([assets], rules_version=5).submit(ANN, "assets:create", new_asset())
