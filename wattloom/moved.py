"""What earlier releases offered under other names, and what was removed.

`wattloom.forwarding` serves the Python names, `wattloom.aliases` the commands, and the client the contract
functions. See docs/reference/python.md.
"""


def _modules(old_package: str, new_package: str, names: str) -> dict[str, str]:
    """Return the rows of modules that went from one package to another; `old>new` renames one."""
    pairs = (name.partition(">") for name in names.split())
    return {f"{old_package}.{old}": f"{new_package}.{new or old}" for old, _, new in pairs}


MOVED: dict[str, str] = {
    # Offered by 4b3a78b
    **_modules(
        "market.service",
        "market.town",
        "agenda clock last_backup ledger membership periods proofs refusals settings town>folder",
    ),
    **_modules("market.service.health", "market.town", "heartbeat"),
    **_modules("market.service", "market.town", "records"),
    **_modules(
        "market.service",
        "market.town.records",
        "migrations record_bills>bills record_changes>changes record_journal>journal record_part>part "
        "record_plans>plans record_tables>tables",
    ),
    **_modules(
        "market.service",
        "market.town.readings",
        "day_readings estimates silent>silent_meters",
    ),
    **_modules(
        "market.service.office",
        "market.office.invoice_runs",
        "run_job>progress run_months>months run_plan>plan run_report>report runs>run",
    ),
    **_modules("market.service", "market.office.invoice_runs", "invoicing>process"),
    **_modules("market.service", "market", "office"),
    **_modules(
        "market.service",
        "market.service.duties",
        "archive bills erasure grid_limits grid_services invoices>monthly_invoices masked_session opening "
        "orders private_trades sessions settlement_mode slots spot_prices",
    ),
    **_modules("market.service", "market.commands.market", "home_commands>homes status_commands>status"),
    **_modules("market.service", "market.commands", "tariff_check"),
    **_modules(
        "market.commands",
        "market.commands.market",
        "backup bank bank_files customers example invoices moves portal practice proof town>main",
    ),
    **_modules(
        "market.commands",
        "market.commands.grid",
        "grid_desk>desk grid_limits>limits grid_openadr>openadr grid_reports>reports grid_setup>setup",
    ),
    **_modules("market.replay", "market.commands.market", "commands>replay"),
    **_modules(
        "market.billing",
        "market.commands.bill",
        "commands>main draw_command>draw invoice_commands>invoices ledger_commands>ledger proof_report",
    ),
    **_modules("market.data", "market.commands", "commands>readings options>meter_file_options"),
    **_modules("market.tariffs", "market.commands", "commands>tariff"),
    **_modules("market.at_home", "market.commands.home", "commands>main picking>device_picker"),
    **_modules("market.holds", "market.commands", "commands>purse node_commands>hold"),
    **_modules("market.meter", "market.commands.meter", "online"),
    "market.grid.asking": "market.grid.parsing",
    "market.grid.openadr.following": "market.grid.openadr.sync",
    "market.meter.commands": "market.commands.meter.main market.commands.meter.offline",
    **_modules("market.negotiation", "market.commands", "commands>negotiate"),
    **_modules("market", "market.studies", "auction>auction_day day"),
    **_modules("market.coordination", "market.studies", "rationality"),
    **_modules("market.data", "market.communities", "equipment folder home_builder measurements synthetic"),
    **_modules("market.data", "market.data.tables", "moments numbers sources table"),
    **_modules(
        "market.data",
        "market.data.meter_table",
        "cells header layouts meanings meter_tables>reader odd_rows part_names roles row_times "
        "statements>factors_and_zones "
        "table_rows time_columns titles words",
    ),
    **_modules(
        "market.data",
        "market.data.standards",
        "flows green_button green_button_feed green_button_series nem12 nem12_registers",
    ),
    **_modules(
        "market.data",
        "market.data.curves",
        "choice clocks coverage doubts>misreads plausibility quality recording registers series",
    ),
    **_modules("market.agents", "market.agents.forecast", "forecasts history outlook weather"),
    **_modules(
        "market.agents",
        "market.agents.plan",
        "day_ahead keeping>kept_plans meter_prices planning reasons session slot_plans",
    ),
    **_modules(
        "market.agents",
        "market.agents.control",
        "balance course>targets following>set_points levels limiting tally>slot_energy",
    ),
    **_modules(
        "market.agents",
        "market.agents.grid",
        "envelopes pledges>promises promising>promise_updates services weighing>promised_power",
    ),
    **_modules(
        "market.billing",
        "market.billing.bills",
        "archive billed community inputs key proof services settlement signed_readings slot_bills statement",
    ),
    **_modules(
        "market.billing",
        "market.billing.invoicing",
        "balance corrections documents home_month invoices>issuer issued meters months numbering "
        "other_days>off_ledger_days payment self_billing",
    ),
    **_modules(
        "market.billing",
        "market.billing.pdf",
        "fonts invoice_details invoice_pdf invoice_sentences paper particulars",
    ),
    **_modules("market.billing", "market.billing.bank", "collection sepa"),
    **_modules("market.tariffs", "market.tariffs", "invoice>invoice_lines"),
    "market.at_home.balance_link:Following": "market.at_home.balance_link:BalanceStatus",
    "market.at_home.page.figures:DayCost": "market.at_home.page.figures:BilledDay",
    "market.at_home.page.status:Source": "market.at_home.page.status:PageBackend",
    "market.at_home.page.status:Status": "market.at_home.page.status:AgentStatus",
    "market.at_home.utility:Utility": "market.at_home.utility:PortalClient",
    "market.devices.guard:Status": "market.devices.guard:GuardStatus",
    "market.devices.guard:unforeseen": "market.devices.guard:describe_unexpected",
    "market.devices.home_assistant.api:State": "market.devices.home_assistant.api:EntityState",
    "market.devices.links:HAND_S": "market.devices.links:MANUAL_OVERRIDE_S",
    "market.devices.links:called": "market.devices.links:device_label",
    "market.agents.agent:Learned": "market.agents.agent:CachedForecast",
    "market.agents.balance:Answer": "market.agents.control.balance:BalanceAnswer",
    "market.agents.balance:Balance": "market.agents.control.balance:BalanceAggregator",
    "market.agents.balance:Report": "market.agents.control.balance:BalanceReport",
    "market.agents.levels:Prices": "market.agents.control.levels:HorizonPrices",
    "market.agents.levels:SlotPrices": "market.agents.control.levels:FirstSlotPrices",
    "market.agents.tally:Tally": "market.agents.control.slot_energy:SlotEnergy",
    "market.agents.course:BatteryCourse": "market.agents.control.targets:BatteryTargets",
    "market.agents.course:Bounds": "market.agents.control.targets:PowerBounds",
    "market.agents.course:CarCourse": "market.agents.control.targets:CarTargets",
    "market.agents.course:Course": "market.agents.control.targets:SlotTargets",
    "market.agents.course:DutyCourse": "market.agents.control.targets:ObligationTargets",
    "market.agents.course:courses_of": "market.agents.control.targets:targets_of",
    "market.agents.course:plain_courses": "market.agents.control.targets:plain_targets",
    "market.agents.forecasts:Profile": "market.agents.forecast.forecasts:ForecastProfile",
    "market.agents.history:Expected": "market.agents.forecast.history:DayForecast",
    "market.agents.outlook:Foreseen": "market.agents.forecast.outlook:BatchForecast",
    "market.agents.outlook:foresee": "market.agents.forecast.outlook:forecast_homes",
    "market.agents.pledges:Duty": "market.agents.grid.promises:Obligation",
    "market.agents.pledges:Pledge": "market.agents.grid.promises:HomePromise",
    "market.agents.pledges:Verdict": "market.agents.grid.promises:PromiseVerdict",
    "market.agents.pledges:duty_of": "market.agents.grid.promises:obligation_of",
    "market.agents.promising:known_pledges": "market.agents.grid.promise_updates:known_promises",
    "market.agents.promising:pledges_of": "market.agents.grid.promise_updates:update_promises",
    "market.agents.services:Invitation": "market.agents.grid.services:EventInvitation",
    "market.agents.weighing:Case": "market.agents.grid.promised_power:PromiseCandidate",
    "market.agents.household:home_over": "market.agents.household:build_home_problem",
    "market.agents.pairing:HomeModel": "market.agents.pairing:HomeEquipment",
    "market.agents.pairing:Member": "market.agents.pairing:MemberFacts",
    "market.agents.pairing:Problem": "market.agents.pairing:PortalProblem",
    "market.agents.planning:Planned": "market.agents.plan.planning:SolvedPlan",
    "market.agents.reasons:Reason": "market.agents.plan.reasons:ActionReason",
    "market.agents.slot_plans:Slot": "market.agents.plan.slot_plans:PlanningInputs",
    "market.agents.store:Basis": "market.agents.store:PlanBasis",
    "market.agents.store:Fault": "market.agents.store:AgentFault",
    "market.grid.baselines:Profile": "market.grid.baselines:DayProfile",
    "market.grid.openadr.server:Server": "market.grid.openadr.server:VtnClient",
    "market.grid.overview:Offer": "market.grid.overview:ProgrammeOffer",
    "market.transactive.agent:Outcome": "market.transactive.agent:SessionResult",
    "market.transactive.flows:Flows": "market.transactive.flows:GroupFlows",
    "market.transactive.sessions:Planner": "market.studies.day.planner",
    "market.transactive.sessions:PlanningSide": "market.studies.day.planner",
    "market.transactive.sessions:agree_off_ledger": "market.studies.day.planner",
    "market.transactive.sessions:terms_after": "market.studies.day.planner",
    "market.data.account:Entry": "market.data.findings:Finding",
    "market.data.account:Notice": "market.data.findings:FileWarning",
    "market.data.account:Verdict": "market.data.findings:Treatment",
    "market.data.recording:Written": "market.data.curves.recording:RawSeries",
    "market.data.recording:reads": "market.data.curves.recording:read_options",
    "market.data.series:Series": "market.data.curves.series:TimeSeries",
    "market.data.table:Grid": "market.data.tables.table:FlatRows",
    "market.data.green_button_series:Grid": "market.data.standards.green_button_series:TimeGrid",
    "market.data.sources:Part": "market.data.tables.sources:FilePart",
    "market.data.meanings:Source": "market.data.meter_table.meanings:ValueSource",
    "market.data.layouts:Role": "market.data.meter_table.layouts:ColumnRole",
    "market.data.table_rows:Rows": "market.data.meter_table.table_rows:RowReader",
    "market.data.roles:Values": "market.data.meter_table.roles:ValueColumn",
    "market.tariffs.charges:Part": "market.tariffs.charges:ChargePart",
    "market.tariffs.charges:Source": "market.tariffs.charges:EnergyFrom",
    "market.tariffs.times:Span": "market.tariffs.times:Validity",
    "market.tariffs.times:Window": "market.tariffs.times:TimeWindow",
    "market.tariffs.invoice:Line": "market.tariffs.invoice_lines:InvoiceLine",
    "market.tariffs.kept:KeptPrices": "market.tariffs.stored_prices:StoredPrices",
    "market.tariffs.slips:refuse_slips": "market.tariffs.mistakes:refuse_mistakes",
    "market.tariffs.series:Series": "market.tariffs.series:PriceSeries",
    "market.data.account": "market.data.findings",
    "market.tariffs.kept": "market.tariffs.stored_prices",
    "market.tariffs.slips": "market.tariffs.mistakes",
    "market.data.account:Account": "market.data.findings:FileFindings",
    "market.billing.bank.camt:Statement": "market.billing.bank.camt:BankStatement",
    "market.billing.bank.booking:Plan": "market.billing.bank.booking:StatementImport",
    "market.billing.bank.planning:Plan": "market.billing.bank.planning:PaymentPlan",
    "market.billing.bank.planning:Waiting": "market.billing.bank.planning:HeldPayment",
    "market.billing.bank.arrears:Line": "market.billing.bank.arrears:MovementLine",
    "market.billing.bank.checks:Fault": "market.billing.bank.checks:FieldFault",
    "market.billing.bank.ended:Ended": "market.billing.bank.blocking_returns:BlockingReturns",
    "market.billing.bank.items:Books": "market.billing.bank.items:Receivables",
    "market.billing.bank.journal:Source": "market.billing.bank.journal:MovementSource",
    "market.billing.bank.journal:Step": "market.billing.bank.journal:JournalStep",
    "market.billing.bank.counting:Tally": "market.billing.bank.posting:LedgerTally",
    "market.billing.bank.renewing:Notice": "market.billing.bank.renewing:DebitNotice",
    "market.billing.bank.renewing:Renewal": "market.billing.bank.renewing:RedatedFile",
    "market.billing.bank.again:LaterFile": "market.billing.bank.follow_ups:FollowUpFile",
    "market.billing.statement:Check": "market.billing.bills.statement:BillCheck",
    "market.billing.proof:Verdict": "market.billing.bills.proof:ProofResult",
    "market.billing.services:Served": "market.billing.bills.services:ServicePayment",
    "market.billing.balance:Balance": "market.billing.invoicing.balance:MonthBalance",
    "market.billing.corrections:Standing": "market.billing.invoicing.corrections:InvoicedMonth",
    "market.billing.payment:Payment": "market.billing.invoicing.payment:InvoicePayment",
    "market.billing.paper:Paper": "market.billing.pdf.paper:PdfDocument",
    "market.store.records:Agent": "market.store.records:AgentRecord",
    "market.store.records:Bill": "market.store.records:BillRecord",
    "market.store.records:Book": "market.store.records:BookRecord",
    "market.store.records:Home": "market.store.records:HomeRecord",
    "market.store.records:Session": "market.store.records:SessionRecord",
    "market.store.records:Source": "market.store.records:TradeSource",
    "market.store.records:Kind": "market.store.records:MovementKind",
    "market.store.records:Standing": "market.store.records:ViewPosition",
    "market.store.records:Basis": "market.store.records:BillBasis",
    "market.store.records:Movement": "market.store.records:AccountMovement",
    "market.store.records:HomeTrades": "market.store.records:TradesBySource",
    "market.store.blocks:Call": "market.store.blocks:BlockTransaction",
    "market.store.search:Entry": "market.store.search:IndexEntry",
    "market.store.told:Told": "market.store.events:EventWithRecords",
    "market.backup.archive:Member": "market.backup.archive:ArchivedFile",
    "market.backup.taking:Taken": "market.backup.taking:BackupResult",
    "market.backup.restoring:Wishes": "market.backup.restoring:RestoreOptions",
    "market.replay.baselines:Situation": "market.replay.baselines:HomeScenario",
    "market.replay.grid:Step": "market.replay.grid:ScriptStep",
    "market.replay.practice.bank:Booking": "market.replay.practice.bank:AccountEntry",
    "market.replay.answers:KeptAnswers": "market.replay.query_cache:QueryCache",
    "market.billing.commands:Bill": "market.commands.bill.main:ComparedInvoice",
    "market.portal.answers:Answer": "market.portal.answers:PageResponse",
    "market.portal.today.battery:Battery": "market.portal.today.battery:BatteryNow",
    "market.portal.signing:Call": "market.portal.signing:ContractCall",
    "market.portal.home.devices:Devices": "market.portal.home.devices:DevicesPage",
    "market.portal.today.figures:HomeDay": "market.portal.today.figures:TodayPage",
    "market.portal.today.figures:Moment": "market.portal.today.figures:PowerNow",
    "market.portal.home.page:HomeSettings": "market.portal.home.page:MyHomePage",
    "market.portal.people.accounts:Invitation": "market.portal.people.accounts:AccountInvitation",
    "market.portal.money.page:Invoice": "market.portal.money.page:ListedInvoice",
    "market.portal.home.keys:Keeper": "market.portal.home.keys:KeyHolder",
    "market.portal.money.home_bills:Line": "market.portal.money.home_bills:BillLine",
    "market.portal.money.home_bills:Slot": "market.portal.money.home_bills:BillSlot",
    "market.portal.money.home_bills:Month": "market.portal.money.home_bills:MonthWithRebate",
    "market.portal.money.home_bills:Way": "market.portal.money.home_bills:TradeKind",
    "market.portal.console.members:Member": "market.portal.console.members:MemberRow",
    "market.portal.notices.due:Notice": "market.portal.notices.due:MailNotice",
    "market.portal.home.services:Offer": "market.portal.home.services:OpenProgramme",
    "market.portal.home.services:Outcome": "market.portal.home.services:EventResult",
    "market.portal.trading.books:Outcome": "market.portal.trading.books:OrderStatus",
    "market.portal.formats:Place": "market.portal.formats:Locality",
    "market.portal.server:Server": "market.portal.server:PortalServer",
    "market.portal.people.inviting:Way": "market.portal.people.inviting:InvitationMethod",
    "market.billing.bank.again": "market.billing.bank.follow_ups",
    "market.billing.bank.counting": "market.billing.bank.posting",
    "market.billing.bank.ended": "market.billing.bank.blocking_returns",
    "market.billing.bank.repeats": "market.billing.bank.duplicates",
    "market.store.told": "market.store.events",
    "market.replay.answers": "market.replay.query_cache",
    "market.portal.other_sites": "market.portal.cross_site",
    "market.portal.typed": "market.portal.form_fields",
    "market.backup.places": "market.backup.settings_edits",
    "market.portal.console.words:Problem": "market.portal.console.words:ConsoleError",
    "market.replay.grid:HomePromise": "market.replay.grid:ScriptedPromise",
    "market.tariffs.tariff:PUBLISHED": "market.tariffs.files",
    "market.tariffs.tariff:published_names": "market.tariffs.files",
    "market.tariffs.tariff:read_tariff": "market.tariffs.files",
    "market.tariffs.tariff:tariff_file": "market.tariffs.files",
    "market.billing.invoices:Difference": "market.billing.invoicing.issued",
    "market.billing.invoices:IssuedInvoice": "market.billing.invoicing.issued",
    "market.service.invoices:CUSTOMERS": "market.office.customers",
    "market.service.invoices:MONTHS": "market.office.invoice_runs.plan",
    "market.service.market:SilentHouses": "market.service.hosting",
    "market.service.records:DAY_PLANS_KEPT_S": "market.town.records.plans",
    "market.service.records:FEW_HOMES": "market.town.records.changes",
    "market.service.records:DayRows": "market.town.records.changes",
    "market.service.records:Entry": "market.town.records.journal",
    "market.service.records:Owner": "market.town.records.changes",
    "market.service.records:Transaction": "market.town.records.changes",
    "market.service.records:metadata": "market.town.records.tables",
    "market.service.office.bank:Outcome": "market.office.bank:BookingResult",
    "market.service.office.moves:Outcome": "market.office.moves:ChangeResult",
    "market.service.renewal:Outcome": "market.service.renewal:RenewalResult",
    "market.service.renewal:Renewal": "market.service.renewal:KeyRenewal",
    "market.service.office.run_plan:Plan": "market.office.invoice_runs.plan:RunPlan",
    "market.service.periods:Plan": "market.town.periods:HomesEdit",
    "market.service.office.bank_files:Payment": "market.office.bank_files:ReadyPayment",
    "market.service.office.roster:Roster": "market.office.roster:ImportRoster",
    "market.service.office.run_report:Run": "market.office.invoice_runs.report:RunReport",
    "market.service.readings:Taken": "market.town.readings.file_import:ImportedFile",
    "market.service.health.moment:Moment": "market.service.health.moment:CheckMoment",
    "market.service.refusals:Reason": "market.town.refusals:RefusalReason",
    "market.service.refusals:TooLate": "market.town.refusals:ChangeTooLate",
    "market.service.office.cells:Slip": "market.office.cells:CellProblem",
    "market.service.readings": "market.town.readings.inbox market.town.readings.file_import",
    "market.service.bills:bill_days": "market.service.duties.morning:run_morning",
    "market.service.run:WAITS": "market.town.agenda",
    "market.transactive.participant:await_session": "market.transactive.waiting",
    # Offered by 861bf0a
    "market.billing.documents:BankFiles": "market.billing.bank.files",
    "market.billing.documents:book_payouts": "market.billing.bank.files",
    "market.billing.documents:collection_of": "market.billing.bank.files",
    "market.billing.documents:write_bank_files": "market.billing.bank.files",
    "market.billing.invoice_pdf:INK": "market.billing.pdf.paper",
    "market.billing.invoice_pdf:MOST_DAYS": "market.billing.pdf.invoice_sentences",
    "market.data.meter_file": "market.data.curves.plausibility",
    "market.data.meter_file:HOME_KW": "market.data.curves.plausibility:HOUSE_KW",
    "market.portal.commands": "market.commands.market.portal",
    "market.portal.example": "market.commands.market.example",
    "market.service.commands": "market.commands.market.main",
    "market.service.home_commands:homes": "market.commands.market.customers",
    "market.service.readings:DayReadings": "market.town.readings.day_readings",
    "market.service.readings:metered": "market.agents.store",
    "market.service.readings:readings_of": "market.town.readings.day_readings",
    "market.service.records:Plan": "market.agents.store",
    "market.service.records:Reading": "market.agents.store",
    "market.service.records:Source": "market.agents.store",
    "market.service.records:due_days": "market.town.records.tables",
    "market.service.records:journal": "market.town.records.tables",
    "market.service.records:plans": "market.town.records.tables",
    "market.service.records:readings": "market.town.records.tables",
    "market.service.records:statements": "market.town.records.tables",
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
