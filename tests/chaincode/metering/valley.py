"""Several utilities on a ledger in memory, which may found a joint community."""

from msgspec.structs import replace

from chaincode.accounts.contract import accounts
from chaincode.accounts.records import Amount, Debt, PageOfOrganisations, Party
from chaincode.api import Caller, Int64Array, NotFound, Page
from chaincode.api.records import encode
from chaincode.api.state import Overlay
from chaincode.api.versions import NEWEST_RULES
from chaincode.metering.billing import NO_TRADE, Billing, HomeEnergy, sums_of
from chaincode.metering.contract import metering
from chaincode.metering.joint_records import Charter, CharterMember, JointMatch, JointPlanning, SignedCharter
from chaincode.metering.joint_sharing import joint_sums
from chaincode.metering.records import OpenPeriod, Period, PeriodRef, Rule, Sharing, StateSums, Summed
from chaincode.registry import keys as registry_keys
from chaincode.registry.contract import registry
from chaincode.registry.organisations import dismiss_organisation
from chaincode.registry.records import Home, Organisation
from chaincode.testing import MemoryLedger, caller
from tests.chaincode import settling
from tests.chaincode.metering.world import DAY_S, DELIVERY_S, HOUR_S
from tests.chaincode.transactive.community import START_S

EXCHANGE, MONEY_NANO, MAX_HOMES = 60_000, 10**14, 5


def utility(name):
    return caller(f"{name}.utility", "utility")


def day_of(name):
    return PeriodRef(organisation=name, slot_start_s=DELIVERY_S)


def charter_of(*names, most_wh=10**6, **changes):
    usual = Charter(
        name="valley",
        members=[CharterMember(organisation=name, most_wh=most_wh) for name in sorted(names)],
        start_s=DELIVERY_S,
        slot_s=HOUR_S,
        time_zone="UTC",
        currency="EUR",
        energy_nano_per_wh=EXCHANGE,
        planning=JointPlanning(lead_s=12 * HOUR_S),
    )
    return replace(usual, **changes)


class Valley(MemoryLedger):
    """Utilities with the homes `h0` to `h4` each; all of them have money."""

    def __init__(self, *names, rules_version=NEWEST_RULES):
        super().__init__([accounts, registry, metering], time_s=START_S, rules_version=rules_version)
        self.periods = {}
        for name in names:
            member = encode(Organisation(organisation=name, ca_certificate=b"not checked here"))
            self.committed.apply({"registry": {registry_keys.organisation(name): member}})
            self.let_issue(name)
            homes = [caller(f"{name}.h{number}", "home") for number in range(MAX_HOMES)]
            for home in homes:
                registered = Home(party_id=home.party_id, limit_wh=10**5)
                self.submit(caller(f"{name}.office", "registrar"), "registry:register_home", registered)
            for party in (utility(name), *homes):
                self.submit(party, "accounts:open", Party(party_id=party.party_id))
                money = Amount(party_id=party.party_id, amount_nano=MONEY_NANO)
                self.submit(caller(f"{name}.bank", "settlement-agent"), "accounts:mint", money)

    def upgrade(self):
        """Take up the newest rules."""
        self.rules_version = NEWEST_RULES
        self.contracts = {contract.name: contract for contract in (accounts, registry, metering)}

    def vote_out(self, name):
        """Remove an organisation, as the members' vote does."""
        overlay = Overlay(self.committed)
        dismiss_organisation(self._context(Caller.LEDGER, overlay), name)
        self.committed.apply(overlay.changes)

    def sign(self, charter, *names):
        """Let members sign a charter, by default all; return it with its signatures."""
        signers = names or charter.organisations
        return [
            self.call(utility(each), "metering:sign_charter", charter, SignedCharter) for each in signers
        ][-1]

    def open_day(self, name, tariffs, *, rounds=(Rule.USE,), parts=(), **changes):
        """Open a period with one `joint_by_hand.Tariff` for each hour."""
        usual = OpenPeriod(
            slot_start_s=DELIVERY_S,
            slots=len(tariffs),
            shortfall_nano_per_wh=Int64Array(each.buy for each in tariffs),
            surplus_nano_per_wh=Int64Array(each.sell for each in tariffs),
            sharing=Sharing(
                inside_nano_per_wh=Int64Array((each.sell + each.top) // 2 for each in tariffs),
                fee_nano_per_wh=Int64Array(each.fee for each in tariffs),
                rounds=list(rounds),
                parts=list(parts),
                community_price=True,
            ),
            wait_s=1,
            correct_s=60 * DAY_S,
        )
        self.periods[name] = self.call(
            utility(name), "metering:open_period", replace(usual, **changes), Period
        )

    def match(self, name):
        """Return what has become of a utility's offer; None if it has made none."""
        try:
            return self.evaluate(utility(name), "metering:read_match", day_of(name), JointMatch)
        except NotFound:
            return None

    def sums(self, name, homes):
        sums, match = sums_of(self.periods[name], homes), self.match(name)
        return sums if match is None else replace(sums, joint=joint_sums(match.flows, name, sums))

    def bill(self, name, meters_wh):
        """Bill a utility's homes by a row of readings for each; return the amounts."""
        homes = energy_of(name, meters_wh)
        sums = self.sums(name, homes)
        request = StateSums(slot_start_s=DELIVERY_S, sums=sums)
        version = self.call(utility(name), "metering:state_sums", request, Summed).version
        billing = Billing(self.periods[name], sums)
        amounts = {each.party_id: (each.metered_wh, sum(billing.costs_nano(each))) for each in homes}
        settling.bill(self, utility(name), DELIVERY_S, version, amounts)
        return [nano for _, nano in amounts.values()]

    def offer(self, name):
        self.submit(utility(name), "metering:offer_rest", day_of(name))

    def pass_s(self, seconds):
        self.advance_to(self.time_s + seconds)

    def debts(self):
        """Return what is owed, by debtor and creditor in alphabetical order."""
        asked = PageOfOrganisations(limit=1_000)
        listed = self.evaluate(caller("any.audit", "auditor"), "accounts:list_debts", asked, Page[Debt])
        return {(each.debtor, each.creditor): each.amount_nano for each in listed.items if each.amount_nano}


def energy_of(name, meters_wh):
    return [HomeEnergy(f"{name}.h{at}", row, [NO_TRADE] * len(row)) for at, row in enumerate(meters_wh)]
