"""Customers. Their fields are the columns of the file of homes, and pass the same checks as an import."""

import threading
from collections.abc import Iterable, Sequence
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, Final, NamedTuple

import msgspec
from flask import Blueprint, Response, url_for
from msgspec import UNSET, Meta, UnsetType

from market.billing.customers import Customer
from market.households.household import Household
from market.office.cells import CellProblem
from market.office.customers.customer_cells import cells_of, cells_of_home
from market.office.customers.home_cells import home_cells
from market.office.customers.home_table import HomeTable
from market.office.customers.lookup import customer_of, homes_customers
from market.office.customers.member_cells import CHOICES, MEMBER_COLUMNS
from market.office.customers.search import customers_version
from market.office.customers.second_person import waiting_for_approval
from market.office.customers.tariff_cells import EARLIER_TARIFFS, LAST_CHANGE, TARIFF_COLUMNS
from market.office.homes.importing import (
    HOME_COLUMNS,
    ImportResult,
    Remark,
    customer_columns,
    editable_home_columns,
    one_row,
)
from market.office.homes.member_forms import form_table, new_customer_cells
from market.office.homes.price_periods import PricePeriod
from market.portal.api.operations import ApiError, FieldProblem, PageSize, as_json, operation
from market.portal.context import the_portal
from market.portal.home.visits import CUSTOMER, note_visits
from market.portal.language import translated
from market.portal.office.importing import import_table
from market.portal.office.members import home_fields
from market.storage.records.points import MeteringPoint

bp = Blueprint("customers", __name__)

Cell = Annotated[str, Meta(max_length=400)]
OF_CUSTOMER: Final = tuple(dict.fromkeys((*cells_of(None), *MEMBER_COLUMNS, *TARIFF_COLUMNS)))
EARLIER_CHOICES: Final = (*(f"{column}_before" for column in CHOICES), EARLIER_TARIFFS, LAST_CHANGE)

_CREATING: Final = threading.Lock()
"""Customers are created in turn, because the previews of two requests would choose the same home name."""


def _record_of(name: str, required: Sequence[str], optional: Iterable[str]) -> type[msgspec.Struct]:
    fields = [(each, Cell | UnsetType, UNSET) for each in optional if each not in required]
    return msgspec.defstruct(
        name, [*((each, Cell) for each in required), *fields], forbid_unknown_fields=True
    )


if TYPE_CHECKING:
    NewCustomer = msgspec.Struct
    CustomerChange = msgspec.Struct
else:
    NewCustomer = _record_of("NewCustomer", ("name", "meter"), (*HOME_COLUMNS[1:], "direction", *OF_CUSTOMER))
    CustomerChange = _record_of("CustomerChange", (), (*HOME_COLUMNS, *OF_CUSTOMER, *EARLIER_CHOICES))


class CustomerRecord(msgspec.Struct, frozen=True, kw_only=True):
    """A home and its customer.

    Fields
    ------
    home : its name on the ledger, which identifies it
    fields : the columns of `wattloom market export-homes`; a blank one is an empty string
    metering_points : only under the official split
    iban_awaits_approval : whether payouts wait until a second person approves the IBAN in the console
    warnings : what to check in the request that has just been carried out
    prices : the periods that result from that request, if it has added the home or changed its prices
    """

    home: str
    fields: dict[str, str]
    metering_points: list[MeteringPoint]
    iban_awaits_approval: bool
    warnings: Sequence[FieldProblem] = ()
    prices: Sequence[PricePeriod] = ()


class CustomerQuery(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The query for a page of customers."""

    after: Annotated[str, Meta(max_length=64, description="`next_after` of the previous page.")] = ""
    limit: PageSize = 100
    customer_number: Annotated[
        str, Meta(min_length=1, max_length=400, description="Only the customers with exactly this number.")
    ] = ""
    meter: Annotated[
        str, Meta(min_length=1, max_length=400, description="Only the homes that have or had this meter.")
    ] = ""


class CustomerList(msgspec.Struct, frozen=True, kw_only=True):
    """A page of customers; `next_after` is null on the last page."""

    customers: list[CustomerRecord]
    next_after: str | None


class _Directory(NamedTuple):
    """All homes in the order of their names, and their customers and metering points by home."""

    homes: list[Household]
    customers: dict[str, Customer]
    points: dict[str, list[MeteringPoint]]


@operation(bp, "GET", "/customers", CustomerList)
def list_customers(query: CustomerQuery) -> Response:
    """List the customers in the order of their homes' names."""
    all_homes, customers, points = _directory()
    homes = [home for home in all_homes if home.home > query.after]
    if query.customer_number:
        names = {name for name, customer in customers.items() if customer.number == query.customer_number}
        homes = [home for home in homes if home.home in names]
    if query.meter:
        homes = [home for home in homes if _has_meter(home, points.get(home.home, ()), query.meter)]
    shown = _records_of(homes[: query.limit])
    return as_json(
        CustomerList(customers=shown, next_after=shown[-1].home if len(homes) > len(shown) else None)
    )


@operation(bp, "GET", "/customers/<home>", CustomerRecord)
def read_customer(home: str) -> Response:
    """Return one customer."""
    return _answer(home)


@operation(bp, "POST", "/customers", CustomerRecord, (HTTPStatus.CREATED, HTTPStatus.OK))
def create_customer(body: NewCustomer) -> Response:
    """Add a home with its customer.

    Sending the same customer again gives 200 and changes nothing. If the meter already belongs to a customer
    with other details, the status is 409.
    """
    town = the_portal().town
    try:
        cells = new_customer_cells(_cells(body, (*home_fields(), *customer_columns(town))))
    except CellProblem as problem:
        raise _refusal([Remark(0, problem.column, translated(problem.message))]) from None
    table = form_table([cells], by_point=town.mode.has_metering_points)
    with _CREATING:
        return _create(table)


def _create(table: HomeTable) -> Response:
    preview = _checked(import_table(table, apply=False))
    if preview.changed:
        sentence = f"{preview.changed[0].home} already has this meter, or this name and address."
        raise ApiError(HTTPStatus.CONFLICT, sentence)
    if not preview.new:
        return _answer(preview.unchanged[0])
    if not (result := _checked(import_table(table, apply=True, digest=preview.digest))).is_applied:
        raise ApiError(HTTPStatus.SERVICE_UNAVAILABLE, "Another change came between. Send the request again.")
    answer = _answer(home := result.new[0].home, result, HTTPStatus.CREATED)
    answer.location = url_for(".read_customer", home=home)
    return answer


@operation(bp, "PATCH", "/customers/<home>", CustomerRecord)
def change_customer(home: str, body: CustomerChange) -> Response:
    """Change the given fields of a customer; an empty string clears one.

    You can send back all `fields` that you have read. The home's name, meters and days must be unchanged;
    enter moves in the console.
    """
    town = the_portal().town
    editable = (*editable_home_columns(town), *customer_columns(town))
    customer = customer_of(town, the_portal().records, home)
    household = _household(home)
    stored = home_cells(household) | cells_of_home(customer, household, is_member=town.mode.has_member_terms)
    read_only = {*stored, *EARLIER_CHOICES}.difference(editable)
    cells = _cells(body, (*editable, *read_only))
    if changed := [name for name in cells if name in read_only and cells[name] != stored.get(name, "")]:
        problems = [FieldProblem(name, "cannot be changed here; use the console") for name in changed]
        status = HTTPStatus.UNPROCESSABLE_ENTITY if changed == ["connection_kw"] else HTTPStatus.BAD_REQUEST
        raise ApiError(status, "Nothing was changed.", problems)
    table = one_row(home, {name: cell for name, cell in cells.items() if name in editable})
    return _answer(home, _checked(import_table(table, apply=True)))


def _directory() -> _Directory:
    """Return all customers. A program asks for them one by one, so they are kept until one changes."""
    portal = the_portal()
    records = portal.records

    def read() -> _Directory:
        homes = sorted(records.households(), key=lambda home: home.home)
        return _Directory(homes, homes_customers(portal.town, records), records.points())

    return portal.by_size.until_changed("customers", customers_version(portal.town, records), read)


def _has_meter(home: Household, points: Sequence[MeteringPoint], sought: str) -> bool:
    meters = [home.meter, home.feed_in_meter, *(former.meter for former in home.former_meters)]
    meters += [point.point for point in points]
    return sought.casefold() in map(str.casefold, meters)


def _cells(body: msgspec.Struct, allowed: Sequence[str]) -> dict[str, str]:
    cells: dict[str, str] = msgspec.to_builtins(body)
    if foreign := [each for each in cells if each not in allowed]:
        raise _refusal([Remark(0, each, "does not apply to this kind of market") for each in foreign])
    return cells


def _checked(result: ImportResult) -> ImportResult:
    if result.faults:
        raise _refusal(result.faults)
    return result


def _refusal(faults: Iterable[Remark]) -> ApiError:
    return ApiError(HTTPStatus.UNPROCESSABLE_ENTITY, "Nothing was changed.", _field_problems(faults))


def _field_problems(remarks: Iterable[Remark]) -> list[FieldProblem]:
    return [FieldProblem(each.column, each.sentence) for each in remarks]


def _household(home: str) -> Household:
    if not home.isprintable() or (found := the_portal().records.household(home)) is None:
        raise ApiError(HTTPStatus.NOT_FOUND, "There is no home of this name.")
    return found


def _answer(home: str, result: ImportResult | None = None, status: int = HTTPStatus.OK) -> Response:
    [record] = _records_of([_household(home)])
    if result is not None:
        prices = [period for change in (*result.new, *result.changed) for period in change.prices]
        record = msgspec.structs.replace(record, warnings=_field_problems(result.warnings), prices=prices)
    return as_json(record, status)


def _records_of(homes: Sequence[Household]) -> list[CustomerRecord]:
    """Return the records of some homes, which see this as a visit."""
    portal = the_portal()
    _, customers, points = _directory()
    unapproved = {each.home for each in waiting_for_approval(portal.records, customers)}
    note_visits((each.home for each in homes), CUSTOMER)
    return [
        CustomerRecord(
            home=each.home,
            fields=home_cells(each)
            | cells_of_home(customers.get(each.home), each, is_member=portal.town.mode.has_member_terms),
            metering_points=points.get(each.home, []),
            iban_awaits_approval=each.home in unapproved,
        )
        for each in homes
    ]
