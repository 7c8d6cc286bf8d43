"""Money moves in the same ways, and stays where the rules say no."""

from chaincode.accounts.currencies import Currencies, StateCurrency
from chaincode.accounts.debts import BookDebtInvoice, BookDebtStatement, DebtDays, DebtStatement
from chaincode.accounts.records import (
    Account,
    AccountOwners,
    Accounts,
    Amount,
    CreditLimit,
    Debt,
    DebtPaid,
    Issuer,
    PageOfOrganisations,
    Party,
    PaymentRef,
    PaymentRefs,
    Payments,
    Reservation,
    Supply,
    Transfer,
    Transferred,
)
from chaincode.api import Page, Record
from chaincode.api.records import MAX_INT
from tests.conformance.ledgers import ON_SOLO

pytestmark = ON_SOLO


def test_money_that_was_paid_in_is_transferred_and_paid_out(town):
    anna, bert = town.homes(2, money_nano=1_000)
    bank = town.member("teller", "settlement-agent")
    sent = anna.submit("accounts:transfer", Transfer(payee=bert.party_id, amount_nano=300))
    paid_out = Amount(party_id=bert.party_id, amount_nano=50)
    assert bank.submit("accounts:burn", paid_out, Account).result.free_nano == 1_250
    assert (town.account(anna).free_nano, town.account(bert).free_nano) == (700, 1_250)
    event = next(town.events(sent.height, contract="accounts", name="transferred"))
    assert (event.tx_id, event.height) == (sent.tx_id, sent.height)
    expected = Transferred(payer=anna.party_id, payee=bert.party_id, amount_nano=300)
    assert event.read(Transferred) == expected


def test_a_deposit_that_the_bank_returns_is_taken_back_once(town):
    [anna], bank = town.homes(1, money_nano=1_000), town.member("teller", "settlement-agent")
    returned = Amount(party_id=anna.party_id, amount_nano=400, reference="returned")
    assert bank.submit("accounts:take_back", returned, Account).result.free_nano == 600
    assert bank.refusal("accounts:take_back", returned).code == "ALREADY_EXISTS"
    asked = [PaymentRef(party_id=anna.party_id, reference=each) for each in ("returned", "other")]
    owners = AccountOwners(party_ids=[returned.party_id, f"{returned.party_id}-unknown"])
    [account] = bank.query("accounts:find_accounts", owners, Accounts).accounts
    assert account == bank.query("accounts:statement", Party(party_id=returned.party_id), Account)
    assert bank.query("accounts:find_payments", PaymentRefs(payments=asked), Payments).payments == [returned]


def test_what_is_reserved_for_a_payment_is_not_given_away(town):
    (anna, bert), bank = town.homes(2, money_nano=1_000), town.member("teller", "settlement-agent")
    payout = Amount(party_id=anna.party_id, amount_nano=400, reference="payout")
    reserved = Reservation(party_id=anna.party_id, amount_nano=400, reference="payout")
    bank.submit("accounts:reserve", reserved, Record)
    too_much = Transfer(payee=bert.party_id, amount_nano=601)
    assert anna.refusal("accounts:transfer", too_much).code == "INSUFFICIENT_FUNDS"
    bank.submit("accounts:burn", payout, Account)
    anna.submit("accounts:transfer", Transfer(payee=bert.party_id, amount_nano=600), Record)
    assert town.account(anna).free_nano == 0


def test_the_supply_is_what_was_minted_less_what_was_burned(town):
    auditor = town.member("audit", "auditor")
    before = auditor.query("accounts:total", None, Supply).total_nano
    town.homes(2, money_nano=17)
    assert auditor.query("accounts:total", None, Supply).total_nano == before + 34


def test_a_registrar_opens_accounts_for_parties_of_its_own_organisation_alone(town):
    registrar = town.member("office", "registrar")
    absent = Party(party_id=f"north.{town.name('absent')}")
    assert registrar.submit("accounts:open", absent, Account).result.free_nano == 0
    assert registrar.refusal("accounts:open", absent).code == "ALREADY_EXISTS"
    foreign = registrar.refusal("accounts:open", Party(party_id=f"south.{town.name('absent')}"))
    assert (foreign.code, foreign.details) == ("FORBIDDEN", {"needed": "a registrar of south"})


def test_a_home_with_credit_has_more_to_spend_and_no_more_to_give(town):
    anna, bert = town.homes(2, money_nano=100)
    limit = CreditLimit(party_id=anna.party_id, limit_nano=50)
    granted = town.member("grid", "utility").submit("accounts:set_credit_limit", limit, Account).result
    assert (granted.free_nano, granted.balance_nano) == (150, 100)
    refusal = anna.refusal("accounts:transfer", Transfer(payee=bert.party_id, amount_nano=101))
    assert (refusal.code, refusal.details) == ("INSUFFICIENT_FUNDS", {"free_nano": 100, "needed_nano": 101})


def test_a_utility_states_its_currency_for_all_to_read(town):
    [anna] = town.homes(1)
    town.member("grid", "utility").submit("accounts:state_currency", StateCurrency(currency="EUR"))
    assert anna.refusal("accounts:state_currency", StateCurrency(currency="CHF")).code == "FORBIDDEN"
    assert anna.query("accounts:read_currencies", None, Currencies).by_organisation["north"] == "EUR"


def test_more_than_is_free_cannot_be_spent_and_the_refusal_has_the_amounts(town):
    anna, bert = town.homes(2, money_nano=1_000)
    refusal = anna.refusal("accounts:transfer", Transfer(payee=bert.party_id, amount_nano=1_001))
    assert refusal.code == "INSUFFICIENT_FUNDS"
    assert refusal.details == {"free_nano": 1_000, "needed_nano": 1_001}
    assert refusal.height is not None
    assert town.account(anna).free_nano == 1_000


def test_what_the_arguments_forbid_is_refused_in_a_block(town):
    [anna] = town.homes(1)
    to_self = anna.refusal("accounts:transfer", Transfer(payee=anna.party_id, amount_nano=1))
    assert to_self.code == "INVALID_ARGUMENT"
    assert to_self.details == {"reason": "payee is the caller, name another party"}
    negative = anna.refusal("accounts:transfer", {"payee": "north.x", "amount_nano": -1})
    assert (negative.code, negative.details) == ("INVALID_ARGUMENT", {})
    nobody = anna.refusal("accounts:transfer", Transfer(payee="north.nobody", amount_nano=1))
    assert (nobody.code, nobody.details) == ("NOT_FOUND", {"key": "accounts:account/north.nobody"})


def test_all_money_stays_within_what_a_ledger_counts(town):
    [anna] = town.homes(1, money_nano=5)
    bank = town.member("teller", "settlement-agent")
    everything = Amount(party_id=anna.party_id, amount_nano=MAX_INT)
    refusal = bank.refusal("accounts:mint", everything)
    assert (refusal.code, refusal.details["limit_nano"]) == ("SUPPLY_TOO_LARGE", MAX_INT)
    assert bank.refusal("accounts:burn", everything).code == "INSUFFICIENT_FUNDS"


def test_organisations_issue_within_limits_and_owe_each_other_what_crosses(town):
    [anna] = town.homes(1)
    sam, bank = town.member("sam", organisation="south"), town.member("teller", "settlement-agent")
    southern = town.member("cashier", "settlement-agent", organisation="south")
    sam.submit("accounts:open", Party(party_id=sam.party_id))
    too_much = bank.refusal("accounts:mint", Amount(party_id=anna.party_id, amount_nano=2 * 10**16))
    assert (too_much.code, too_much.details["limit_nano"]) == ("ISSUING_LIMIT_REACHED", 10**16)
    anna.submit("accounts:transfer", Transfer(payee=sam.party_id, amount_nano=70))
    debts = southern.query("accounts:list_debts", PageOfOrganisations(), Page[Debt]).items
    [owed] = [debt.amount_nano for debt in debts if (debt.debtor, debt.creditor) == ("north", "south")]
    assert owed >= 70
    southern.submit("accounts:confirm_debt_paid", DebtPaid(debtor="north", amount_nano=70))
    assert (
        bank.refusal("accounts:confirm_debt_paid", DebtPaid(debtor="south", amount_nano=1)).code
        == "LESS_OWED"
    )
    today = DebtDays(debtor="north", creditor="south", from_day=0, until_day=10**6)
    found = southern.query("accounts:read_debt_statement", today, DebtStatement)
    assert found.closing_nano == sum(each.amount_nano for each in found.lines) == owed - 70
    unpaid = BookDebtStatement(debtor="north", until_day=1, amount_nano=70)
    assert southern.refusal("accounts:book_debt_statement", unpaid).code == "LESS_OWED"
    invoiced = BookDebtInvoice(debtor="north", from_day=0, until_day=1, paid_nano=70)
    assert southern.refusal("accounts:book_debt_invoice", invoiced).code == "LESS_OWED"
    issuers = bank.query("accounts:list_issuers", PageOfOrganisations(), Page[Issuer]).items
    assert {"north", "south"} <= {issuer.organisation for issuer in issuers}


def test_only_a_settlement_agent_makes_money(town):
    [anna] = town.homes(1)
    refusal = anna.refusal("accounts:mint", Amount(party_id=anna.party_id, amount_nano=1))
    assert (refusal.code, refusal.details) == ("FORBIDDEN", {"needed": "the role settlement-agent"})
