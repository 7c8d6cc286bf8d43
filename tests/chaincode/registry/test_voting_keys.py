"""Only an organisation's root CA decides about its voting keys, and they can do nothing but vote."""

import pytest

from chaincode.api import ChaincodeError, Forbidden, InvalidArgument
from chaincode.api.context import VOTER_ROLE, VOTING_FUNCTIONS
from chaincode.api.contract import Kind
from chaincode.api.state import Overlay
from chaincode.governance.messages import CastVote, Proposal, Propose, SetParameters, Status
from chaincode.governance.records import MarketRules
from chaincode.installed import CONTRACTS
from chaincode.registry.errors import CertificateRefused, ClientRevoked, PartyBound
from chaincode.registry.records import Binding, ClientId, OrganisationId, Parties
from chaincode.registry.voting_keys import VotingCertificate, VotingKeys
from chaincode.testing import MemoryLedger, caller
from identity.certificates import Authority
from network.application.admission import Admission
from network.transactions import READING, sign
from tests.chaincode.registry.world import DAY_S, FOREIGN_NORTH, SOUTH, T0, World, issue

ROOT = Authority.create("north CA", organisation="north", not_before_s=T0 - DAY_S, path_length=1)
MARKET = ROOT.issue_market_authority()
ANN = "north.voter-ann"
WISH = Propose(action=SetParameters(market=MarketRules(gate_closure_s=60)))


class Utility(World):
    """A ledger of north and south, with a registrar of north's root CA and one of its market."""

    def __init__(self):
        super().__init__(ROOT, SOUTH)
        self.root = self.admit(issue(ROOT, "offline", "registrar")).caller()
        self.market = self.admit(issue(MARKET, "registrar", "registrar")).caller()

    def enrol_key(self, key, by=None, party_id=ANN):
        request = VotingCertificate(party_id=party_id, chain=list(key.chain[:2]))
        self.submit(by or self.root, "registry:enrol_voting_key", request)
        return key

    def listed(self):
        asked = OrganisationId(organisation="north")
        found = self.evaluate(self.market, "registry:list_voting_keys", asked, VotingKeys)
        return [key.client_id for key in found.keys]


def voting_key(authority=ROOT, name="voter-ann", role=VOTER_ROLE):
    return issue(authority, name, role)


def test_a_voting_key_casts_the_one_vote_of_its_organisation():
    ledger = Utility()
    ann = ledger.admit(ledger.enrol_key(voting_key()), again=True).caller()
    ledger.submit(ann, "governance:propose", WISH)
    vote = CastVote(number=1, approve=True)
    assert ledger.call(ann, "governance:vote", vote, Proposal).status is Status.OPEN
    with pytest.raises(ChaincodeError, match="north has voted"):
        ledger.submit(caller("north.admin", "consortium-admin"), "governance:vote", vote)


def test_a_new_key_replaces_the_holders_old_one_and_a_revoked_one_never_returns():
    ledger = Utility()
    old, new = ledger.enrol_key(voting_key()), ledger.enrol_key(voting_key())
    assert ledger.listed() == [new.client_id]
    with pytest.raises(PartyBound):
        ledger.admit(old)
    ledger.submit(ledger.root, "registry:revoke_client", ClientId(client_id=new.client_id))
    assert ledger.listed() == []
    with pytest.raises(ClientRevoked):
        ledger.admit(new)
    with pytest.raises(ClientRevoked):
        ledger.enrol_key(new)


@pytest.mark.parametrize("is_revoked", [True, False])
def test_a_key_can_be_renewed_but_never_certified_again_once_it_is_revoked_or_replaced(is_revoked):
    ledger = Utility()
    stolen = ledger.enrol_key(voting_key())

    def certify_again(name="voter-ann"):
        chain = ROOT.certify_client(stolen.key.public_key, name, role=VOTER_ROLE, not_before_s=T0 - DAY_S)
        request = VotingCertificate(party_id=f"north.{name}", chain=list(chain))
        ledger.submit(ledger.root, "registry:enrol_voting_key", request)

    certify_again()
    [renewed] = ledger.listed()
    assert renewed != stolen.client_id
    if is_revoked:
        ledger.submit(ledger.root, "registry:revoke_client", ClientId(client_id=renewed))
    else:
        ledger.enrol_key(voting_key())
    for name in ("voter-ann", "voter-bob"):
        with pytest.raises(ClientRevoked):
            certify_again(name)


def test_a_markets_issuing_ca_cannot_make_a_voting_key():
    ledger = Utility()
    forged = voting_key(MARKET)
    with pytest.raises(CertificateRefused):
        ledger.admit(forged)
    with pytest.raises(CertificateRefused):
        ledger.enrol_key(forged)
    with pytest.raises(Forbidden):
        ledger.enrol_key(voting_key(), by=ledger.market)
    assert ledger.listed() == []


def test_a_market_cannot_revoke_or_replace_a_voting_key_nor_be_given_that_right():
    ledger = Utility()
    key = voting_key()
    ledger.submit(ledger.market, "registry:revoke_client", ClientId(client_id=key.client_id))
    with pytest.raises(ClientRevoked):  # nobody knows the ID before the command sends it
        ledger.enrol_key(key)
    key = ledger.enrol_key(voting_key())
    own = Binding(party_id=ANN, client_id=issue(MARKET, "voter-ann").client_id)
    with pytest.raises(Forbidden):
        ledger.submit(ledger.market, "registry:revoke_client", ClientId(client_id=key.client_id))
    with pytest.raises(Forbidden):
        ledger.submit(ledger.market, "registry:replace_client", own)
    with pytest.raises(InvalidArgument):
        ledger.submit(ledger.root, "registry:delegate_parties", Parties(party_ids=[ANN]))
    assert ledger.listed() == [key.client_id]


@pytest.mark.parametrize(
    ("key", "party_id", "refusal"),
    [
        (voting_key(FOREIGN_NORTH), ANN, CertificateRefused),
        (voting_key(SOUTH), "south.voter-ann", Forbidden),
        (voting_key(SOUTH), ANN, InvalidArgument),
        (voting_key(role="consortium-admin"), ANN, InvalidArgument),
        (voting_key(name="registrar"), "north.registrar", InvalidArgument),
    ],
)
def test_only_a_members_own_voting_certificate_is_enrolled(key, party_id, refusal):
    ledger = Utility()
    before = ledger.contract_state()
    with pytest.raises(refusal):
        ledger.enrol_key(key, party_id=party_id)
    assert ledger.contract_state() == before


def test_a_voting_key_can_call_no_other_transaction():
    ledger = MemoryLedger(list(CONTRACTS.values()))
    for contract in CONTRACTS.values():
        for function in contract.functions.values():
            name = f"{contract.name}:{function.name}"
            if function.kind is Kind.TRANSACTION and name not in VOTING_FUNCTIONS:
                with pytest.raises(Forbidden, match="only propose, vote and withdraw"):
                    ledger.submit(caller(ANN, VOTER_ROLE), name)


@pytest.mark.parametrize("function", [READING, "governance:list_proposals", "board:pin"])
def test_a_node_admits_no_query_stream_or_plugin_call_of_a_voting_key(function):
    ledger = Utility()
    key = ledger.enrol_key(voting_key())
    signed = sign(
        key, chain_id="test", function=function, arguments=b"", valid_until_s=T0 + 9, introduce=False
    )
    with pytest.raises(Forbidden):
        Admission().judge(Overlay(ledger.committed), signed, chain_id="test", time_s=T0 + 1)


def test_earlier_rules_refuse_a_voting_key_as_they_refuse_any_other_role():
    with pytest.raises(Forbidden) as refusal:
        World(rules_version=9).submit(caller(ANN, VOTER_ROLE), "governance:propose", WISH)
    assert refusal.value.details == {"needed": "the role consortium-admin"}
