"""Give simulated homes certified meters of a made-up manufacturer. The service then runs them."""

from collections.abc import Sequence
from pathlib import Path

from chaincode.governance.messages import AddManufacturer, CastVote, Proposal, Propose, Status
from identity.certificates import BACKDATE_S, Authority
from market.readings.meter_enrolment import enrol_meters, manufacturers_of, trust_manufacturer
from market.service.meters.simulated import simulated_folder
from market.smart_meter.meter import Meter
from market.storage.folder import Town
from network.consortium import governance
from network.consortium.layout import NetworkFolder


def example_manufacturer(*, now_s: int, name: str = "example-meters") -> Authority:
    """Return the CA with which a new manufacturer certifies its meters."""
    since_s = now_s - BACKDATE_S
    root = Authority.create(f"{name} root", organisation=name, not_before_s=since_s, path_length=1)
    return root.issue_intermediate(f"{name} factory", not_before_s=since_s)


def certify_homes(
    town: Town, names: Sequence[str] | None = None, *, now_s: int, manufacturer: Authority | None = None
) -> None:
    """Make a meter for each of these homes, or for all, and enrol it as a clerk would.

    Towns on one ledger need the same `manufacturer`.
    """
    maker = manufacturer or example_manufacturer(now_s=now_s)
    chains = {}
    trust_manufacturer(town, maker.chain[-1])
    with town.records() as records:
        for home in [each.home for each in records.households()] if names is None else names:
            serial = f"{town.settings.organisation}-{home}"[-64:].lstrip("-")
            meter = maker.issue_meter(serial, manufactured_at_s=now_s)
            meter.save(folder := simulated_folder(town, meter.lfdi))
            Meter.prepare(folder, chain_id=town.settings.chain_id)
            chains[home] = meter.chain
        enrol_meters(town, records, chains, now_s=now_s)


def admit_manufacturers(network: Path, town: Town) -> None:
    """Let the members of a running local network vote for a town's manufacturers, unless they have."""
    for name, root in manufacturers_of(town).items() if network.exists() else ():
        _admit(NetworkFolder.open(network), AddManufacturer(manufacturer=name, root_certificate=root))


def _admit(network: NetworkFolder, action: AddManufacturer) -> None:
    members = governance.administrators(network)
    with governance.administrator_client(network, members[0]) as first:
        proposals = (each.proposal for each in governance.all_proposals(first))
        proposal = next(
            (each for each in proposals if each.action == action and each.status is Status.EXECUTED), None
        )
        proposal = proposal or governance.submit_patiently(
            first, "governance:propose", Propose(action=action), Proposal
        )
    for member in members:
        if proposal.status is Status.OPEN:
            with governance.administrator_client(network, member) as client:
                vote = CastVote(number=proposal.number, approve=True)
                proposal = governance.submit_patiently(client, "governance:vote", vote, Proposal)
