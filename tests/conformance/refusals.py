"""Every refusal that the product knows, and those that a client of a healthy ledger never meets."""

from collections.abc import Iterator

from chaincode.api.errors import ChaincodeError
from chaincode.installed import RULES
from network import engine, gateway, transactions
from network.cometbft import answers

NOT_MET = {
    "REFUSED": "the base of all others, which nothing raises",
    "INTERNAL": "said of a bug of ours, tests/network/application",
    "PLUGIN_BUDGET_EXCEEDED": "needs a faulty plug-in, tests/chaincode/plugins",
    "PLUGIN_INVALID_VALUE": "as the one above",
    "PLUGIN_OVERRUN": "as the one above",
    "PLUGIN_NOT_DETERMINISTIC": "as the one above",
    "PLUGIN_BLOCK_FULL": "as the one above",
    "PLUGIN_TOO_MANY_TIMERS": "as the one above",
    "PLUGIN_UNDECLARED_CONTRACT": "as the one above",
    "PLUGIN_UNREADABLE_TIMER": "as the one above",
    "PRIVATE_DATA_ERASED": "needs a plug-in with private fields, tests/network/private",
    "PRIVATE_DATA_MALFORMED": "as the one above",
    "PRIVATE_DATA_UNAVAILABLE": "as the one above",
    "NOT_A_READER": "as the one above",
    "HISTORY_UNAVAILABLE": "needs a plug-in with a history, tests/network/solo/test_key_history.py",
    "RESULT_TOO_LARGE": "a page ends before it, tests/chaincode/api",
    "LAST_ORGANISATION": "of four nobody can be the last, tests/chaincode/governance",
    "TOO_MANY_VALIDATORS": "needs a hundred seats, tests/chaincode/governance",
    "TOO_MANY_OBSERVERS": "needs a thousand listed nodes, tests/chaincode/governance",
    "BLOCK_TOO_LARGE": "said of a proposed block between validators, tests/network/application",
    "DUPLICATE_TRANSACTION": "a gateway answers a known id with its recorded result",
    "TOO_MANY_SESSIONS": "needs a hundred open sessions, tests/chaincode/transactive",
    "TOO_FEW_WITNESSES": "needs an epoch without witnesses, tests/chaincode/existence",
    "OVERFLOW": "takes thousands of iterations at the largest rho, tests/chaincode/transactive",
    "WINDOW_CLOSED": "a minute's period would have to be opened, and pass, for it, tests/chaincode/metering",
    "ARCHIVED": "needs a period that is over for 60 days, tests/chaincode/metering",
    "METER_SIGNATURE_REFUSED": "needs a meter that was there before the period, tests/chaincode/metering",
    "BOOK_FULL": "needs ten thousand orders, or five hundred offers, tests/chaincode/auction",
    "SLOT_DROPPED": "needs a slot that is eight days past, tests/chaincode/auction",
    "SOLD_OUT": "needs receipts for more than was offered, tests/chaincode/escrow",
    "TOO_MANY_OFFERS": "needs a hundred offers, tests/chaincode/escrow",
    "SERVICES_FULL": "needs a thousand homes, or many programmes or events, tests/chaincode/services",
    "SESSION_DROPPED": "needs a session that is five weeks old, tests/chaincode/transactive",
    "KEPT_OUT": "needs three sessions with missed deadlines, tests/chaincode/transactive",
    "CANNOT_ENTER": "needs a period under a charter, tests/chaincode/transactive",
    "BUSY": "the client waits and sends again, tests/network/gateway",
    "LEDGER_BEHIND": "needs a network that has stood still, tests/network/consortium/test_standstill.py",
    "MEMBER_BUSY": "the client waits and sends again, tests/network/gateway",
    "TOO_MANY_STREAMS": "the client waits and follows again, tests/network/gateway",
    "TOO_MANY_QUESTIONS": "the client waits and asks again, tests/network/gateway",
    "WITHHELD": "is for a home that asks for its neighbours' records, tests/network/gateway",
    "STOPPING": "the client goes elsewhere or waits, tests/network/gateway",
    "UNKNOWN_QUERY": "an answer of the stock node's RPC, tests/network/cometbft",
    "PEER_NOT_ADMITTED": "an answer to the stock node itself, tests/network/cometbft",
    "OUTCOME_UNKNOWN": "the client asks again, tests/network/gateway",
    "FOLLOWER_TOO_SLOW": "needs a reader that reads nothing for 20 s, tests/network/gateway",
    "OTHER_HISTORY": "needs a ledger that was restored, tests/network/client",
    "HEIGHT_NOT_KEPT": "only where blocks were pruned; the first gateways here are archives",
    "NOT_AN_ELECTOR": "needs recorded validators, test_governance on a network",
    "TOO_FEW_VALIDATORS": "needs recorded validators, test_governance on a network",
    "NOT_SUSPENDED": "needs recorded validators, test_governance on a network",
    "NODE_ID_MISSING": "needs recorded validators, tests/chaincode/governance",
    "TOO_FEW_SIGNING": "needs recorded validators, tests/chaincode/governance",
    "SHARE_TOO_LARGE": "needs recorded validators, test_governance on a network",
    "KEY_NOT_PROVEN": "needs recorded validators, tests/chaincode/governance",
    "AUTHORITY_NOT_SIGNED": "needs recorded validators, tests/chaincode/governance",
}
"""Code to reason, and where it is tested."""

NOT_CALLED = {
    "governance:add_organisation": "needs a vote among four; it gives a result to one organisation alone",
    "governance:add_manufacturer": "as the one above",
    "governance:take_seat": "needs recorded validators, test_governance on a network",
    "governance:lapse": "as the one above, tests/chaincode/governance",
    "governance:approve_authority": "needs recorded validators, tests/market/test_stolen_ca.py",
    "registry:read_replacement": "as the one above",
    "governance:retry_timers": "needs a timer that has failed, tests/chaincode/timers",
    "governance:move_clock": "needs a test ledger, tests/network/application/test_market_clock.py",
    "governance:declare_packages": "needs a plug-in, tests/network/faults/test_plugins.py",
    "governance:read_builds": "as the one above",
    "governance:read_plugin_budget": "as the one above",
    "governance:declare_reader": "needs a plug-in with private fields, tests/network/private",
    "governance:withdraw_reader": "as the one above",
    "governance:list_readers": "as the one above",
    "escrow:register_market_node": "needs a member without a hold node, tests/chaincode/escrow",
    "accounts:expire_deposit": "needs a plug-in, tests/chaincode/plugins",
    "accounts:book_debt_statement": "needs the debt of a day that is over, tests/chaincode/accounts",
    "accounts:book_debt_invoice": "as the one above",
    "auction:count_paid": "runs when the trades of a book are paid days later, tests/chaincode/auction",
    "auction:drop_day": "runs eight days after delivery, tests/chaincode/auction",
    "existence:open_early_epoch": "needs a ledger that has never had a tree, tests/chaincode/existence",
    "existence:read_early_start": "as the one above",
    "escrow:cancel_order": "an organisation has a day to sign, tests/chaincode/escrow",
    "escrow:reclaim": "needs a term of hold nodes that is over, tests/chaincode/escrow",
    "escrow:forget_term": "runs a year after a term, tests/chaincode/escrow",
    "escrow:forget_offer": "runs a day after delivery, tests/chaincode/escrow",
    "metering:reconcile": "pays bills that were stated under rules 1, tests/chaincode/metering",
    "escrow:refund": "ends the agreements of rules 1 and 2, tests/chaincode/escrow",
    "metering:pay_rest": "runs a day after a bill found too little money, tests/chaincode/metering",
    "metering:archive_period": "needs a period that is over for 30 days, tests/chaincode/metering",
    "metering:check_archive": "as the one above",
    "metering:drop_archived": "as the one above",
    "metering:reopen_period": "needs a period that has closed, tests/chaincode/metering",
    "metering:free_earnings": "runs days after delivery, tests/chaincode/metering",
    "metering:offer_rest": "needs a whole day under a charter, tests/market/service/test_joint_month.py",
    "metering:read_match": "as the one above",
    "metering:match_rests": "as the one above",
    "metering:drop_offer": "runs four months after a day, tests/chaincode/metering",
    "services:expire": "runs two weeks after an event, tests/chaincode/services",
    "transactive:enter_joint": "needs a day under a charter, tests/market/service/test_joint_month.py",
    "transactive:read_joint": "as the one above",
    "transactive:drop_session": "runs five weeks after delivery, tests/chaincode/transactive",
    "transactive:forget": "runs a day after a void session, tests/chaincode/transactive",
}
"""Functions that give no result here, and why."""


def known() -> set[str]:
    """Return the code of every refusal of the ledger, its gateway and its contracts."""
    assert all(
        (RULES, engine, gateway, answers, transactions)
    )  # their refusals are defined by being imported
    return {kind.code for kind in _below(ChaincodeError) if not kind.__module__.startswith("tests.")}


def _below(kind: type[ChaincodeError]) -> Iterator[type[ChaincodeError]]:
    yield kind
    for each in kind.__subclasses__():
        yield from _below(each)
