"""The proof of a day's or a month's bills: a file to keep, and pages that check it and its invoice."""

from datetime import date

import msgspec
from flask import Blueprint, abort, render_template
from flask.typing import ResponseReturnValue
from msgspec.structs import replace
from werkzeug.exceptions import NotFound

from chaincode.api.records import encode
from market.billing.bills.proof import BillProof, ProofInvalid, ProofResult, check_proof
from market.billing.bills.split_proof import SplitProof, check_split_proof
from market.billing.invoicing.documents import invoices_of
from market.office.customers.lookup import tariff_choices
from market.office.documents.bill_proofs import latest_invoice, prove_bills, prove_split
from market.portal import signing
from market.portal.context import own_household, the_portal
from market.portal.language import gettext, translated
from market.portal.money.home_bills import DayTotal, month_bills, month_end
from market.portal.money.page import date_of_address
from market.portal.responses import PageResponse, download, show
from market.tariffs.errors import TariffError
from network.client import ClientError
from wattloom.logs import log

bp = Blueprint("proof", __name__)


class Checked(msgspec.Struct, frozen=True, kw_only=True):
    """The result of checking the proof of a day or month; without a verdict, `problem` says why."""

    first: date
    is_month: bool
    verdict: ProofResult | None = None
    problem: str = ""

    @property
    def period(self) -> str:
        """The checked month or day as text, such as 2026-05 or 2026-05-04."""
        return f"{self.first:%Y-%m}" if self.is_month else str(self.first)


class CheckedMonth(msgspec.Struct, frozen=True, kw_only=True):
    """The check of one month of an invoice.

    Fields
    ------
    problem : why the month could not be checked
    wrong : sentences, each about something that does not hold
    has_total : whether the check covers the month's total with VAT and fees, or only its energy
    """

    month: date
    problem: str = ""
    wrong: list[str] = []
    has_total: bool = False


class CheckedInvoice(msgspec.Struct, frozen=True, kw_only=True):
    """The check of an invoice, with its running and its printed number."""

    number: int
    printed: str
    months: list[CheckedMonth]


@bp.get("/money/invoice/<int:number>/check", endpoint="invoice")
@bp.get("/money/invoice/<int:number>/check.json", endpoint="invoice_as_json")
def check_invoice(number: int) -> PageResponse[CheckedInvoice]:
    """Check each month of an invoice. Invoices print this address, so it must never change."""
    sent = invoices_of(the_portal().town.invoices, own_household().home)
    issued = next((each for each in sent if each.number == number and each.months), None) or abort(404)
    months = list(map(_check_invoiced, issued.months))
    return show(
        "invoice_checked.html", CheckedInvoice(number=number, printed=issued.printed_number, months=months)
    )


@bp.get("/money/day/<day>/check", endpoint="day")
@bp.get("/money/day/<day>/check.json", endpoint="day_as_json")
def check_day(day: str) -> PageResponse[Checked]:
    """Check a day's bill against the validators' signatures."""
    return show("checked.html", _check(Checked(first=date_of_address(day), is_month=False)))


@bp.get("/money/month/<month>/check", endpoint="month")
@bp.get("/money/month/<month>/check.json", endpoint="month_as_json")
def check_month(month: str) -> PageResponse[Checked]:
    """Check a month's bills and its invoice against the validators' signatures."""
    return show("checked.html", _check(Checked(first=date_of_address(f"{month}-01"), is_month=True)))


@bp.get("/money/proof/<period>")
def file(period: str) -> ResponseReturnValue:
    """Download a day's or month's proof for `wattloom bill check`; for a wrong bill, it is evidence."""
    is_month = period.count("-") == 1
    asked = Checked(first=date_of_address(f"{period}-01" if is_month else period), is_month=is_month)
    proof = _prove(asked) if the_portal().town.mode.has_daily_bills else _prove_split(asked)
    if proof is None:
        return render_template("checked.html", figures=_unavailable(asked)), 503
    return download(encode(proof), f"proof-{period}.json", "application/json")


def _check_invoiced(month: date) -> CheckedMonth:
    asked = Checked(first=month, is_month=True)
    try:
        if not the_portal().town.mode.has_daily_bills:
            return _check_split(asked)
        checked = _check(asked)
    except NotFound:
        return CheckedMonth(month=month, problem=gettext("The ledger has no bill for this month."))
    if (verdict := checked.verdict) is None:
        return CheckedMonth(month=month, problem=checked.problem)
    has_total = verdict.invoice is not None and not (verdict.invoice.off_ledger or verdict.unproven)
    return CheckedMonth(month=month, wrong=verdict.wrong, has_total=has_total)


def _check_split(asked: Checked) -> CheckedMonth:
    if (proof := _prove_split(asked)) is None:
        return CheckedMonth(month=asked.first, problem=_unavailable(asked).problem)
    try:
        wrong = check_split_proof(proof, proof.state.lineage.genesis_hash, translated).wrong
    except ProofInvalid as error:
        wrong = [translated(error)]
    return CheckedMonth(month=asked.first, wrong=wrong)


def _check(asked: Checked) -> Checked:
    proof = _prove(asked)
    if proof is None:
        return _unavailable(asked)
    try:
        return replace(asked, verdict=check_proof(proof, proof.state.lineage.genesis_hash, translated))
    except ProofInvalid as error:
        problem = gettext("The proof is not valid. Tell your utility: %(reason)s", reason=translated(error))
        return replace(asked, problem=problem)


def _prove(asked: Checked) -> BillProof | None:
    """Return the proof of the amounts that pages show; None if the ledger gives none."""
    portal = the_portal()
    home = own_household().home
    days = _billed_days(asked)
    starts = [portal.slots_of(each.day).start for each in days]
    stored = portal.records.statements(starts[0], starts[-1] + 1, home=home)
    statements = [each for each in stored if each.slot_start_s in starts] or abort(404)
    try:
        choices = tariff_choices(portal.town, portal.records, home).get(home, ())
        proof = prove_bills(
            portal.town, portal.ledger(), statements, choices=choices, patience_s=signing.TIMEOUT_S
        )
    except (ClientError, TariffError) as error:
        log.warning("no proof of a bill", period=asked.period, reason=str(error))
        return None
    invoice = latest_invoice(portal.town, home, asked.first) if asked.is_month else None
    return replace(proof, total_nano=sum(each.total_nano for each in days), invoice=invoice)


def _prove_split(asked: Checked) -> SplitProof | None:
    portal = the_portal()
    month = asked.first.replace(day=1)
    try:
        return prove_split(portal.town, portal.ledger(), own_household().home, month) or abort(404)
    except ClientError as error:
        log.warning("no proof of a bill", period=asked.period, reason=str(error))
        return None


def _billed_days(asked: Checked) -> list[DayTotal]:
    first = asked.first.replace(day=1)
    months = month_bills(the_portal(), own_household(), first, month_end(first))
    days = [each for month in months for each in month.days if asked.is_month or each.day == asked.first]
    return days or abort(404)


def _unavailable(asked: Checked) -> Checked:
    problem = gettext("The ledger gives no proof right now. Try again later, or ask your utility.")
    return replace(asked, problem=problem)
