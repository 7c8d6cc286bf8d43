"""Migrates a solo ledger to a network, by turning its state into the network's genesis.

Money, ids, registry, open sessions and the transaction ids seen are the same; the chain's id stays, because
members sign it. Blocks begin anew at height 1: the old ledger stays as the record of what was before,
and gets a note of the move (`network.solo.moved`).
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from chaincode.api import private
from chaincode.api.execution import LEDGER
from chaincode.api.records import decode, encode
from chaincode.api.state import Reader
from chaincode.api.versions import PLUGIN_RESULTS_CHECKED, PLUGIN_RIGHTS_DECLARED
from chaincode.genesis import GenesisEntry
from chaincode.governance import keys as governance_keys
from chaincode.governance.consensus import rules_at
from chaincode.governance.plugin_rights import Grant, grant_key, usable_contracts
from chaincode.governance.plugins import FirstRules, first_rules, first_rules_key
from chaincode.governance.records import Rules
from chaincode.governance.rules import FIRST_RULES, planned_rules
from chaincode.governance.seats import GOVERNANCE, governance_of
from chaincode.registry import keys as registry_keys
from chaincode.registry.records import Organisation
from identity.certificates import Authority
from network.application.rules import installed_rules, open_state
from network.chain.genesis import Genesis
from network.consortium.create import Predecessor, Progress, create_network
from network.consortium.errors import FolderError
from network.consortium.layout import ADMIN_NAME, NetworkFolder
from network.consortium.new_heights import converted, converted_plan, plan_entry
from network.consortium.spec import NetworkSpec
from network.private.files import PayloadFiles
from network.solo.folder import LedgerFolder
from network.solo.moved import write_note
from wattloom.yaml_form import FieldError

FACTS = "facts"
"""The key of the record that holds the chain ID. It is not migrated, as each chain writes its own."""


@dataclass(frozen=True, slots=True)
class SoloState:
    """A solo ledger's state, and the organisations in it with their CA certificates.

    `entries` and `planned`, the upgrade that has yet to begin, have the heights of the new chain.
    """

    genesis: Genesis
    height: int
    entries: list[GenesisEntry]
    organisations: Mapping[str, bytes]
    rules_version: int = 1
    payloads: PayloadFiles | None = None
    folder: LedgerFolder | None = None
    planned: Rules | None = None


def read_solo(folder: LedgerFolder) -> SoloState:
    """Read the whole state of a solo ledger that is not served now, after checking every hash in it.

    Raises
    ------
    LedgerFolderError : there is no ledger, or no block yet
    MachineFault : it is being served, or its state is damaged
    """
    genesis = folder.genesis()
    folder.read_store().close()  # says what to do where there are no blocks
    with folder.open_store() as store:
        world = open_state(store, installed_rules())
        world.check()
        with store.snapshot() as snapshot:
            rules = rules_at(world.reader(snapshot), world.height + 1)
            plan = planned_rules(governance_of(world.reader(snapshot)), world.height + 1)
            everything = list(world.export(snapshot))
            earlier_rights = list(_earlier_rights(world.reader(snapshot), rules))
        height = world.height
    entries = [converted(entry, height) for entry in _carried(everything)]
    entries += [*_rules_in_force(rules), *earlier_rights]
    if plan is not None:
        plan = converted_plan(plan, height)
        entries.append(plan_entry(plan))
    return SoloState(
        genesis=genesis,
        height=height,
        entries=entries,
        organisations=dict(_organisations(everything)),
        rules_version=rules.version,
        payloads=PayloadFiles(folder.payloads_path),
        folder=folder,
        planned=plan,
    )


def network_from_solo(
    solo: SoloState,
    path: Path,
    *,
    spec: NetworkSpec | None = None,
    authorities: Sequence[Authority] = (),
    tell: Progress = lambda _: None,
) -> NetworkFolder:
    """Create the folder of a network that continues from a solo ledger's state.

    Without a spec each of the ledger's organisations has one validator. `authorities` are CAs of its
    organisations whose keys are at hand: they get their folders, and administrators.

    Raises
    ------
    FieldError : the spec names another chain, or opens accounts again
    FolderError : an authority is not the ledger's
    """
    chain_id = solo.genesis.chain_id
    wanted = spec or NetworkSpec(chain_id=chain_id, organisations=[*sorted(solo.organisations)])
    if wanted.chain_id != chain_id:
        raise FieldError(
            "chain_id",
            f"is {wanted.chain_id} and the ledger's is {chain_id}: write that, its members sign it",
        )
    for authority in authorities:
        if solo.organisations.get(authority.organisation) != authority.certificate:
            raise FolderError(
                f"the CA of {authority.organisation} is not one of the ledger's: its organisations are "
                f"{', '.join(sorted(solo.organisations))}"
            )
    predecessor = Predecessor(
        carried=solo.entries,
        organisations=frozenset(solo.organisations),
        authorities={authority.organisation: authority for authority in authorities},
    )

    def complete(made: NetworkFolder) -> None:
        if solo.payloads is not None:
            _hand_out_payloads(solo.payloads, solo.entries, made)
        if solo.folder is not None:
            write_note(solo.folder, made.genesis().hash, height=solo.height)

    network = create_network(
        wanted, path, predecessor=predecessor, tell=tell, rules_version=solo.rules_version, complete=complete
    )
    if solo.payloads is not None and solo.payloads.ids():
        tell(
            f"private data is now on its readers' nodes: delete {solo.payloads.path}, where nothing erases it"
        )
    for note in _administrator_notes(solo.entries, authorities, network):
        tell(note)
    return network


def _administrator_notes(
    carried: Sequence[GenesisEntry], authorities: Sequence[Authority], network: NetworkFolder
) -> Iterator[str]:
    """Name each new administrator's key that the ledger refuses, because it knows an earlier one."""
    registry = {entry.key for entry in carried if entry.contract == "registry"}
    for authority in authorities:
        party_id = f"{authority.organisation}.{ADMIN_NAME}"
        if registry_keys.party(party_id) in registry:
            yield (
                f"{party_id} already has a key on this ledger, and can vote and declare only with that one: "
                f"copy its client.key and client.pem to {network.admin_path(authority.organisation)}"
            )


def _hand_out_payloads(
    payloads: PayloadFiles, carried: Sequence[GenesisEntry], network: NetworkFolder
) -> None:
    """Copy each payload to the nodes of its readers."""
    rows = (row for row in carried if row.contract == LEDGER and row.key.startswith(private.PREFIX))
    entries = [decode(row.value, private.PrivateEntry) for row in rows]
    for node in network.nodes():
        organisation = node.settings().organisation
        for entry in entries:
            if organisation in entry.readers:
                payloads.copy_to(PayloadFiles(node.payloads_path), entry.payload_id)


def _carried(everything: Sequence[tuple[str, str, bytes]]) -> Iterator[GenesisEntry]:
    for contract, key, value in everything:
        of_this_chain = (contract == LEDGER and key == FACTS) or (
            contract == GOVERNANCE and key.startswith("rules/")
        )
        if not of_this_chain:
            yield GenesisEntry(contract=contract, key=key, value=value)


def _rules_in_force(rules: Rules) -> list[GenesisEntry]:
    """Return the genesis entries that start the new chain under the solo ledger's current rules."""
    first = replace(rules, from_height=0)
    if first == FIRST_RULES:
        return []
    return [GenesisEntry(contract=GOVERNANCE, key=governance_keys.rules(0), value=encode(first))]


def _earlier_rights(reader: Reader, rules: Rules) -> Iterator[GenesisEntry]:
    """Yield what plug-ins keep from earlier rules, because the list of those rules is left behind."""
    if rules.version < PLUGIN_RIGHTS_DECLARED:
        return
    for name, version in rules.plugins.items():
        key = grant_key(name, version)
        if reader.get(GOVERNANCE, key) is None and usable_contracts(reader, name, version, ()) is None:
            yield GenesisEntry(contract=GOVERNANCE, key=key, value=encode(Grant(contracts=None)))
        began_under = first_rules(reader, name, version) or rules.version
        if began_under < PLUGIN_RESULTS_CHECKED <= rules.version:
            value = encode(FirstRules(version=began_under))
            yield GenesisEntry(contract=GOVERNANCE, key=first_rules_key(name, version), value=value)


def _organisations(everything: Sequence[tuple[str, str, bytes]]) -> Iterator[tuple[str, bytes]]:
    for contract, key, value in everything:
        if contract == "registry" and key.startswith("organisation/"):
            organisation = decode(value, Organisation)
            yield organisation.organisation, organisation.ca_certificate
