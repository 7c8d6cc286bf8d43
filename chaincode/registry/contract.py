"""The `registry` contract: its functions, and the roles that may call them.

Organisations and manufacturers are added and removed by `governance`.
"""

from chaincode.api import Contract
from chaincode.api.versions import (
    CAS_REPLACEABLE,
    LOG_HEADS,
    MANUFACTURERS_REMOVABLE,
    MARKET_CAS_LIMITED,
    ORDER_BATCHES,
    SERVERS_PUBLISHED,
    VOTING_KEYS,
)
from chaincode.registry import (
    agents,
    change_logs,
    clients,
    delegations,
    homes,
    meter_registration,
    organisations,
    removals,
    servers,
    voting_keys,
)

registry = Contract("registry", summary="Organisations, clients, homes, manufacturers and meters.")

registry.transaction(roles=["registrar"])(clients.replace_client)
registry.transaction(roles=["registrar"])(clients.revoke_client)
registry.transaction(roles=["registrar"], since=MARKET_CAS_LIMITED)(clients.delegate_parties)
registry.transaction(roles=["registrar"])(homes.register_home)
registry.transaction(roles=["registrar"])(homes.change_home)
registry.transaction(roles=["registrar"])(meter_registration.enrol_meters)
registry.transaction(roles=["registrar"])(meter_registration.certify_meter)
registry.transaction(roles=["registrar"])(homes.install_meter)
registry.transaction(roles=["registrar"])(homes.move_out)
registry.transaction(roles=["registrar"], since=2)(homes.move_back)
registry.transaction(roles=["consortium-admin"])(organisations.rotate_authority)
registry.transaction(roles=["home"])(agents.authorise_agent)
registry.transaction(roles=["home"])(agents.revoke_agent)
registry.query(roles=["home"])(agents.list_agents)
registry.query(roles=["utility"], since=2)(agents.read_mandates)
registry.transaction(roles=["home"], agents=True, since=ORDER_BATCHES)(delegations.delegate_orders)
registry.query(roles=["utility"], since=ORDER_BATCHES)(delegations.read_delegations)
registry.query()(clients.read_standing)
registry.query(since=CAS_REPLACEABLE)(organisations.read_replacement)
registry.query()(homes.read_home)
registry.query(since=3)(homes.read_former_home)
registry.query(roles=["registrar", "auditor"])(homes.list_homes)
registry.query(roles=["registrar", "auditor"])(meter_registration.read_meter)
registry.query(since=MANUFACTURERS_REMOVABLE)(removals.read_manufacturer)
registry.query()(meter_registration.find_announced)
registry.query()(homes.read_home_meter)
registry.transaction(roles=["registrar"], since=LOG_HEADS)(change_logs.record_log_head)
registry.query(roles=["registrar", "auditor"], since=LOG_HEADS)(change_logs.list_log_heads)
registry.transaction(roles=["utility"], since=SERVERS_PUBLISHED)(servers.publish_servers)
registry.query(since=SERVERS_PUBLISHED)(servers.list_servers)
registry.transaction(roles=["registrar"], since=VOTING_KEYS)(voting_keys.enrol_voting_key)
registry.query(since=VOTING_KEYS)(voting_keys.list_voting_keys)
