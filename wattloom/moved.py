"""What earlier releases offered under other names, and what was removed.

`wattloom.forwarding` serves the Python names, `wattloom.aliases` the commands, and the client the contract
functions. See docs/reference/python.md.
"""


def _modules(old_package: str, new_package: str, names: str) -> dict[str, str]:
    """Return the rows of modules that went from one package to another; `old>new` renames one."""
    pairs = (name.partition(">") for name in names.split())
    return {f"{old_package}.{old}": f"{new_package}.{new or old}" for old, _, new in pairs}


def _renamed(module: str, names: str) -> dict[str, str]:
    """Return the rows of constants of a module that now have MAX for MOST."""
    return {f"{module}:{old}": f"{module}:{old.replace('MOST_', 'MAX_')}" for old in names.split()}


MOVED: dict[str, str] = {
    # Not public, but a plug-in may import them, and a ledger needs its plug-ins to verify its blocks
    **_renamed("chaincode.governance.observers", "MOST_OBSERVERS"),
    **_renamed("chaincode.governance.proposals", "MOST_OPEN MOST_WITHDRAWN"),
    **_renamed("chaincode.governance.seats", "MOST_SEATS"),
    **_renamed("chaincode.metering.joint_records", "MOST_OFFERED_WH"),
    **_renamed("chaincode.metering.matching", "MOST_NANO"),
    **_renamed("chaincode.metering.official_split", "MOST_MILLI_WH"),
    **_renamed("chaincode.metering.settlement", "MOST_ACROSS_WH"),
    **_renamed("chaincode.transactive.circle_rounds", "MOST_DELAY_ROUNDS MOST_EXTENSIONS"),
    **_renamed("chaincode.transactive.conduct", "MOST_FAULTS"),
    **_renamed("chaincode.transactive.confirming", "MOST_PROPOSALS"),
    **_renamed("chaincode.transactive.masked_records", "MOST_DISCARDED MOST_FLOW MOST_MOVED"),
    **_renamed("chaincode.transactive.proposals", "MOST_LEAVING"),
    "chaincode.metering.joint_sharing:Rest": "chaincode.metering.joint_sharing:NetPosition",
    "chaincode.metering.by_meter:SlotBill": "chaincode.metering.slot_bill",
    "chaincode.metering.by_meter:flowed_nano_kwh": "chaincode.metering.by_meter:delivered_nano_kwh",
    "chaincode.metering.by_meter:let_down_wh": "chaincode.metering.by_meter:missed_by_partners_wh",
    "chaincode.metering.let_down": "chaincode.metering.missed_debts",
    "chaincode.metering.let_down:MOST_NANO": "chaincode.metering.missed_debts:MAX_NANO",
    "chaincode.metering.let_down:settle_let_down": "chaincode.metering.missed_debts:record_debts",
    "chaincode.registry.meters": "chaincode.registry.meter_registration",
    # Not public, but benchmarks and other scripts that also run in earlier releases import them
    **_modules("market.service", "market.town", "clock ledger settings town>folder"),
    **_modules("market.service", "market.service.duties", "archive bills opening"),
    **_modules("market.agents", "market.agents.control", "balance course>targets following>set_points"),
    "market.agents.balance:Balance": "market.agents.control.balance:BalanceAggregator",
    "market.agents.balance:Report": "market.agents.control.balance:BalanceReport",
    "market.agents.course:BatteryCourse": "market.agents.control.targets:BatteryTargets",
    "market.agents.course:Bounds": "market.agents.control.targets:PowerBounds",
    "market.agents.course:Course": "market.agents.control.targets:SlotTargets",
    "market.agents.forecasts": "market.agents.forecast.forecasts",
    "market.agents.pairing:HomeModel": "market.agents.pairing:HomeEquipment",
    "market.portal.tour": "market.portal.tour.page",
    **_modules("market.portal", "market.portal.tour", "tour_offer>offer tour_picture>picture"),
    **_modules("market.portal", "market.portal.tour", "tour_result>result tour_skips>skips"),
    **_modules("market.portal", "market.portal.tour", "tour_steps>steps tour_takeover>takeover"),
    "market.replay.assessment": "market.assessment",
    "market.billing.invoicing.late_changes": "market.billing.invoicing.late_amounts",
    "market.office.invoice_runs.late_corrections": "market.office.invoice_runs.late_invoicing",
    "market.portal.office.late_corrections": "market.portal.office.late_corrections_page",
    "market.town.late_changes": "market.town.late_marking",
    "market.town.records.late_corrections": "market.town.records.late_correction_table",
    "market.billing.key": "market.billing.bills.key",
    "market.data.quality": "market.data.curves.quality",
    "market.office.customer_cells": "market.office.customers.customer_cells",
    "market.tariffs.tariff:read_tariff": "market.tariffs.files",
    "market.town.readings.inbox:take_inbox": "market.town.readings.inbox:import_inbox",
    "market.service.readings:take_inbox": "market.town.readings.inbox:import_inbox",
    # Offered by 861bf0a or a later release
    "market.agents.household": "market.households.household market.agents.home_problem",
    "market.auction": "market.studies.auction_day",
    **_modules("market.billing", "market.billing.bills", "archive community settlement"),
    **_modules("market.billing", "market.billing.invoicing", "documents invoices>issuer"),
    "market.billing.documents:BankFiles": "market.billing.bank.files",
    "market.billing.documents:book_payouts": "market.billing.bank.files",
    "market.billing.documents:collection_of": "market.billing.bank.files",
    "market.billing.documents:write_bank_files": "market.billing.bank.files",
    "market.billing.invoices:Difference": "market.billing.invoicing.issued",
    "market.billing.invoices:IssuedInvoice": "market.billing.invoicing.issued",
    "market.coordination.rationality": "market.studies.rationality",
    "market.data.table": "market.data.tables.table",
    "market.service.invoices": "market.service.duties.monthly_invoices",
    "market.service.invoices:CUSTOMERS": "market.office.customers.lookup",
    "market.service.invoices:MONTHS": "market.town.modes",
    "market.service.market:SilentHouses": "market.service.hosting",
    "market.service.records": "market.town.records",
    "market.service.records:DAY_PLANS_KEPT_S": "market.town.records.plans",
    "market.service.records:DayRows": "market.town.records.changes",
    "market.service.records:Entry": "market.town.records.journal",
    "market.service.records:FEW_HOMES": "market.town.records.changes",
    "market.service.records:Owner": "market.town.records.changes",
    "market.service.records:Transaction": "market.town.records.changes",
    "market.service.records:metadata": "market.town.records.tables",
    "market.service.run:WAITS": "market.town.agenda",
    "market.store": "market.read_model",
    "market.tariffs.invoice": "market.tariffs.invoice_lines",
    "market.transactive.participant:await_session": "market.transactive.waiting",
    # Offered by a6a5cb2, where all packages stood below `wattloom`
    "wattloom.chaincode": "chaincode",
    "wattloom.identity": "identity",
    "wattloom.market": "market",
    "wattloom.network": "network",
    "wattloom.chaincode.api.arrays": "chaincode.api.records",
    "wattloom.chaincode.api.codec": "chaincode.api.records",
    "wattloom.chaincode.api.errors:MachineFault": "wattloom.errors",
    "wattloom.chaincode.api.units": "chaincode.api.records",
    "wattloom.chaincode.auction.budget": "chaincode.auction.clearing chaincode.api.context",
    "wattloom.chaincode.auction.matching:accept": "chaincode.auction.matching:accept_cheapest",
    "wattloom.chaincode.auction.matching:match": "chaincode.auction.matching:match_orders",
    "wattloom.chaincode.auction.matching.quotes": "chaincode.auction.matching",
    "wattloom.chaincode.auction.messages:EngagementOf": "chaincode.auction.messages:ExposureRef",
    "wattloom.chaincode.auction.messages:MarketOf": "chaincode.auction.messages:MarketRef",
    "wattloom.chaincode.auction.messages:OfferId": "chaincode.auction.messages:OfferRef",
    "wattloom.chaincode.auction.messages:OrderOf": "chaincode.auction.messages:OrderRef",
    "wattloom.chaincode.auction.messages:RequestId": "chaincode.auction.messages:RequestRef",
    "wattloom.chaincode.auction.messages:RequestLine": "chaincode.auction.messages:RequestSummary",
    "wattloom.chaincode.auction.messages:SlotOf": "chaincode.auction.messages:SlotRef",
    "wattloom.chaincode.auction.records:Engagement": "chaincode.auction.records:Exposure",
    "wattloom.chaincode.auction.sealing:digest_of": "chaincode.auction.orders:order_digest",
    "wattloom.chaincode.existence.house:spend": "chaincode.existence.trees",
    "wattloom.chaincode.existence.messages": "chaincode.existence.records",
    "wattloom.chaincode.existence.messages:AskForTrees": "chaincode.existence.records:RequestTrees",
    "wattloom.chaincode.existence.messages:Asked": "chaincode.existence.records:TreeRequestView",
    "wattloom.chaincode.existence.messages:AskedOf": "chaincode.existence.records:TreeRequestRef",
    "wattloom.chaincode.existence.messages:EpochOf": "chaincode.existence.records:EpochRef",
    "wattloom.chaincode.existence.messages:MeterOf": "chaincode.existence.records:MeterRef",
    "wattloom.chaincode.existence.messages:TreeOf": "chaincode.existence.records:TreeRef",
    "wattloom.chaincode.governance.actions": "chaincode.governance.messages",
    "wattloom.chaincode.governance.messages:PageAsked": "chaincode.governance.messages:PageRequest",
    "wattloom.chaincode.metering.messages": "chaincode.metering.records",
    "wattloom.chaincode.metering.messages:PageOfBills": "chaincode.metering.records:PageOfPeriod",
    "wattloom.chaincode.metering.messages:PeriodOf": "chaincode.metering.records:PeriodRef",
    "wattloom.chaincode.metering.records:DeviationBill": "chaincode.metering.records:HomeBill",
    "wattloom.chaincode.registry.membership:peek": "chaincode.registry.membership:find_client",
    "wattloom.chaincode.registry.records:HomesOf": "chaincode.registry.records:PageOfHomes",
    "wattloom.chaincode.registry.records:Standing": "chaincode.registry.records:CertificateStanding",
    "wattloom.chaincode.testing:MemoryLedger": "chaincode.testing:UnlimitedMemoryLedger",
    "wattloom.chaincode.transactive.exchange:balanced": "chaincode.transactive.admm:balance_exchange",
    "wattloom.chaincode.transactive.exchange:next_anchor": "chaincode.transactive.admm:next_p_hat",
    "wattloom.chaincode.transactive.exchange:relax": "chaincode.transactive.admm:relax_trades",
    "wattloom.chaincode.transactive.exchange:update": "chaincode.transactive.admm:update_exchange",
    "wattloom.chaincode.transactive.messages:BillOf": "chaincode.transactive.messages:BillRef",
    "wattloom.chaincode.transactive.messages:Own": "chaincode.transactive.messages:ParticipantView",
    "wattloom.chaincode.transactive.messages:PageOf": "chaincode.transactive.messages:PageOfRecords",
    "wattloom.chaincode.transactive.messages:SessionLine": "chaincode.transactive.messages:SessionSummary",
    "wattloom.chaincode.transactive.pairwise:balanced": "chaincode.transactive.admm:balance_pairwise",
    "wattloom.chaincode.transactive.pairwise:update": "chaincode.transactive.admm:update_pairwise",
    "wattloom.chaincode.transactive.records:Standing": "chaincode.transactive.records:TradeStatus",
    "wattloom.identity.keys": "identity.credentials identity.signatures",
    "wattloom.identity.store": "identity.service.database",
    "wattloom.market.auction.strategies:Learning": (
        "market.studies.auction_day.strategies:ZeroIntelligencePlus"
    ),
    "wattloom.market.coordination.admm": "market.studies.admm",
    "wattloom.market.coordination.masking.errors": "market.coordination.errors",
    "wattloom.market.coordination.masking.errors:AskedAgain": "market.coordination.errors:RepeatedQuestion",
    "wattloom.market.data.errors": "market.data.tables.table",
    "wattloom.market.homes.batch.kkt": "market.homes.batch.batches",
    "wattloom.market.homes.devices.ev": "market.homes.devices.storage",
    "wattloom.market.homes.devices.must_run": "market.homes.devices.loads_and_renewables",
    "wattloom.market.homes.errors": "market.homes.checks",
    "wattloom.market.papers.communities": "market.studies.papers.models",
    "wattloom.market.report": "market.studies.day.report",
    "wattloom.network.application:Application": "network.application.application",
    "wattloom.network.application:BlockToExecute": "network.application.execution:DecidedBlock",
    "wattloom.network.application:Executed": "network.application.execution:BlockResult",
    "wattloom.network.application:Happened": "network.application.execution:LedgerEvent",
    "wattloom.network.application:Info": "network.application.execution",
    "wattloom.network.consortium.config_toml": "network.consortium.new_node",
    "wattloom.network.gateway:GatewayNotStarted": "wattloom.rpc.server:ServerNotStarted",
    "wattloom.network.registering.commands": "network.identity_commands",
    "wattloom.network.solo": "network.solo network.solo.folder network.solo.sequencer",
    "wattloom.network.solo.blocks": "network.block_records",
    "wattloom.network.solo.blocks:read_block": "network.block_records:read_record",
    "wattloom.network.solo.create": "network.solo.start",
    "wattloom.network.state": (
        "network.state network.state.errors network.state.store network.state.views network.state.world "
        "network.state.proofs network.state.buckets network.state.restore"
    ),
}
"""Old place to new place. A row has one of these forms:

- `"old.module": "new.module"`. The modules below a package move with it.
- `"old.module": "one.module other.module"` for a module that was split; the first that has a name gives it.
- `"old.module:Name": "new.module:NewName"`, or `"old.module:Name": "new.module"` if the name is the same.

The old module may still exist: its own names come first.
"""

_READINGS = "readings on the ledger showed every member when people are at home; "
_ENROLMENT = "any organisation could register any meter for itself; a meter now signs its own enrolment: "

REMOVED: dict[str, str] = {
    "wattloom.chaincode.existence.messages:Voucher": (
        "meters could split witnesses' signatures among more trees than they had asked for; put those of all "
        "signers into chaincode.existence.records.SignedTree"
    ),
    "wattloom.chaincode.metering.messages:CommitReading": (
        _READINGS + "commit their hashes with chaincode.metering.records.CommitReadings"
    ),
    "wattloom.chaincode.metering.messages:Report": (
        _READINGS + "the utility bills with chaincode.metering.records.BillHomes"
    ),
    "wattloom.chaincode.metering.readings:digest_of": (
        "the ledger takes another hash of a reading; use identity.existence.receipts.reading_digest"
    ),
    "wattloom.chaincode.metering.records:Reading": (
        _READINGS + "the ledger keeps their hashes in chaincode.metering.records.Commitments"
    ),
    "wattloom.chaincode.registry.records:MeterChain": (
        _ENROLMENT + "use chaincode.registry.records.MeterEnrolment"
    ),
    "wattloom.chaincode.registry.records:MeterChains": (
        _ENROLMENT + "use chaincode.registry.records.MeterEnrolments"
    ),
    "wattloom.identity.existence.drawing": (
        "one organisation could fill the draw with its own meters; use draw_seed and draw_witnesses of "
        "identity.existence.receipts"
    ),
    "wattloom.market.report:day_figures": (
        "use market.studies.day.plots.day_figures(day, market.studies.day.report.typical_home(day))"
    ),
    "wattloom.network.solo.blocks:write_block": (
        "a block's record now holds its transactions' ids; use network.block_records.write_record"
    ),
}
"""`"old.module"` or `"old.module:Name"` to the reason and the successor, which the `ImportError` repeats."""

MOVED_COMMANDS: dict[str, str] = {
    "market assign --book": "--write",
    "market change-tariff --apply": "--write",
    "market customer --apply": "--write",
    "market deposit --book": "--write",
    "market import-homes --apply": "--write",
    "market invite-homes --apply": "--write",
    "market join-accounts --book": "--write",
    "market mark-paid --book": "--write",
    "market set-aside --book": "--write",
    "market statement --book": "--write",
    "market write-off --book": "--write",
    "meter --anchor": "--counter",
    "meter --spool": "--outbox",
    "simulate auction --only ways": "designs",
    "simulate linking": "linkability",
}
"""Old command, flag or value of a flag, to the word that replaces its last word.

A flag's row holds for each command below the named one that has the new flag.
"""

REQUIRED_FLAGS: dict[str, str] = {
    "meter receipt --starts-at-s": (
        "A meter no longer signs for any amount: it signs for energy that its readings show, each Wh once. "
        "Name the time of delivery with --starts-at-s and --ends-at-s."
    ),
}
"""Flags that an earlier release did without, and what a call that lacks them is told."""

MOVED_FUNCTIONS: dict[str, str] = {
    "auction:read_engagement": "auction:read_exposure",
    "existence:ask_for_trees": "existence:request_trees",
    "existence:read_asked": "existence:read_tree_request",
    "registry:add_manufacturer": "governance:add_manufacturer",
    "registry:add_organisation": "governance:add_organisation",
    "transactive:residuals": "transactive:list_residuals",
}
"""Old contract function to the one that takes the same argument today."""

REMOVED_FUNCTIONS: dict[str, str] = {
    "metering:commit_reading": _READINGS + "commit their hashes with metering:commit_readings",
    "metering:read_reading": _READINGS + "read their hashes with metering:read_commitments",
    "metering:report": _READINGS + "use metering:commit_readings, and the utility metering:bill_homes",
    "registry:register_meter": _ENROLMENT + "use registry:enrol_meters, or `wattloom identity enrol`",
}
"""Old contract function to the reason and the successor, which the refusal repeats."""
