"""A member's part in the vote by which a ledger of several organisations trusts a meter manufacturer."""

from chaincode.governance.messages import (
    AddManufacturer,
    CastVote,
    PageRequest,
    Proposal,
    ProposalView,
    Propose,
    Status,
)
from chaincode.registry.records import ManufacturerId, ManufacturerStanding
from identity.digests import canonical_certificate
from network.client import Client, list_all, whole
from network.consortium import governance


def is_trusted(client: Client, manufacturer: str) -> bool:
    """Tell whether the ledger accepts a manufacturer's meters."""
    asked = ManufacturerId(manufacturer=manufacturer)
    return client.evaluate("registry:read_manufacturer", asked, ManufacturerStanding).is_trusted


def vote_for_manufacturer(admin: Client, organisation: str, action: AddManufacturer) -> ProposalView:
    """Vote for the open proposal with this very certificate, and propose it first if there is none."""
    proposals = list_all(admin, "governance:list_proposals", PageRequest(limit=50), whole(Proposal))
    proposal = next((each for each in proposals if _is_open_for(each, action)), None)
    if proposal is None:
        proposal = governance.submit_patiently(admin, "governance:propose", Propose(action=action), Proposal)
    votes = governance.view_proposal(admin, proposal.number).votes
    if all(vote.organisation != organisation for vote in votes):
        approval = CastVote(number=proposal.number, approve=True)
        governance.submit_patiently(admin, "governance:vote", approval, Proposal)
    return governance.view_proposal(admin, proposal.number)


def _is_open_for(proposal: Proposal, wanted: AddManufacturer) -> bool:
    action = proposal.action
    return (
        proposal.status is Status.OPEN
        and isinstance(action, AddManufacturer)
        and canonical_certificate(action.root_certificate) == canonical_certificate(wanted.root_certificate)
        and action.manufacturer == wanted.manufacturer
    )
