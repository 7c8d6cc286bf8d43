import pytest

from identity.errors import KeyFileError
from network.ledger_options import USUAL_ADDRESS, LedgerOptions, LedgerUnclear
from tests.network.community import Community


@pytest.fixture(scope="module")
def community():
    return Community()


@pytest.fixture
def town(tmp_path, community):
    community.member("ann").save(tmp_path / "keys" / "ann")
    return tmp_path


def test_the_only_member_of_a_town_signs_without_being_named(town, community):
    assert LedgerOptions(town=town).identity().client_id == community.member("ann").client_id
    community.member("bob").save(town / "keys" / "bob")
    with pytest.raises(LedgerUnclear, match=r"say who signs with --as; .*keys has ann, bob"):
        LedgerOptions(town=town).identity()


def test_a_member_is_named_or_its_folder_is(town, community):
    community.member("eve").save(town / "elsewhere")
    for name, member in (("ann", "ann"), (str(town / "elsewhere"), "eve")):
        options = LedgerOptions(town=town, member=name)
        assert options.identity().client_id == community.member(member).client_id
    with pytest.raises(LedgerUnclear, match="--as bob: is neither a folder nor a member's name"):
        LedgerOptions(town=town, member="bob").identity()


def test_options_come_before_the_settings_of_the_town_and_these_before_what_is_usual(town):
    assert LedgerOptions(town=town).gateways() == [USUAL_ADDRESS]
    (town / "market.toml").write_text(
        '[ledger]\naddress = "127.0.0.1:1"\nof = "others"\n[day]\nbills = "08:00"\n'
    )
    assert LedgerOptions(town=town).gateways() == ["127.0.0.1:1"]
    (town / "market.toml").write_text('[ledger]\ngateways = ["a:1", "b:2"]\n')
    assert LedgerOptions(town=town).gateways() == ("a:1", "b:2")
    assert LedgerOptions(town=town, ledger=["c:3"]).gateways() == ["c:3"]


def test_a_root_that_is_missing_is_named_with_its_remedy(town):
    with pytest.raises(
        LedgerUnclear, match=r"ledger/tls/tls-ca.pem does not exist: name .* with --ledger-ca"
    ):
        LedgerOptions(town=town).ca_certificate()
    with pytest.raises(KeyFileError, match="keys"):
        LedgerOptions(town=town, ledger_ca=town / "keys").ca_certificate()


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("[ledger", "market.toml, line 1: is not valid TOML"),
        ("[ledger]\naddress = 7460", "market.toml, line 2, ledger.address: is 7460; write a text"),
    ],
)
def test_a_mistake_in_the_settings_is_reported_with_its_place(town, text, sentence):
    (town / "market.toml").write_text(text)
    with pytest.raises(LedgerUnclear, match=sentence.replace("[", r"\[")):
        LedgerOptions(town=town).gateways()
