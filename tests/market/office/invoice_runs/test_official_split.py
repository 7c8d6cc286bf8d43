"""A community that bills by the official split, from its files to its invoices."""

import asyncio
from collections import Counter, defaultdict
from contextlib import closing
from datetime import date
from decimal import Decimal

import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.api.records import encode
from chaincode.metering.records import PeriodRef
from chaincode.metering.split_records import OfficialSplit, SplitBill, SplitBillRef
from market.billing.bank.collection import read_accounts
from market.billing.bills.proof import ProofInvalid
from market.billing.bills.split_proof import check_split_proof
from market.billing.invoicing.documents import pdf_of, read_issued
from market.billing.invoicing.numbering import Gap, write_gap
from market.meter_files.tables.table import DataError
from market.office.documents.bill_proofs import prove_split
from market.office.homes.importing import export_homes
from market.office.invoice_runs.months import read_known_accounts
from market.office.invoice_runs.run import preview_run, write_run
from market.office.invoice_runs.split_bills import NO_CREDIT, TOO_MUCH
from market.readings.split_import import take_split_file
from market.readings.split_months import month_qualities
from market.service.duties.erasure import ask_for_erasure, erase_due
from market.service.health.checks import town_checks
from market.tariffs.tariff import TariffError
from tests.market.billing.papers import table_rows
from tests.market.meter_files.splits.samples import (
    community,
    metering_data,
    point_id,
    report_rows,
    sdat,
    write_sheet,
)
from tests.market.office.official import (
    HEADING,
    INSTALLED_S,
    TARIFF,
    import_members,
    import_values,
    make_community,
    started,
)
from tests.market.office.official_by_hand import cents_by_member
from tests.market.office.support import FACTORS, MONTHLY, run
from wattloom import DAY_S

CLOCK_CHANGE = date(2025, 3, 30)


@pytest.fixture
def town(tmp_path):
    made = make_community(tmp_path / "eeg", changes=MONTHLY)
    assert import_members(made).is_applied
    return made


def asked_cents(town):
    totals = Counter()
    for each in read_issued(town.invoices):
        totals[each.customer.name] += each.asked_cents
    return dict(totals)


def qualities(town):
    with closing(town.records()) as records:
        return month_qualities(town, records, date(2025, 4, 20), most=9)


@pytest.mark.long
def test_a_community_installed_in_april_bills_its_first_quarter_and_corrects_a_day_400_days_later(tmp_path):
    town, points = make_community(tmp_path / "eeg"), community(date(2025, 1, 1), 90, **FACTORS)
    import_values(town, points)  # before any member is known
    import_members(town)
    preview, written = run(town, preview_run), run(town)
    assert written.held == []
    assert preview.invoices == written.invoices
    cents, milli_wh = cents_by_member(points)
    assert asked_cents(town) == cents
    assert {each.due_cents == each.asked_cents for each in written.invoices} == {True}
    for issued in read_issued(town.invoices):
        lines, table = defaultdict(int), defaultdict(int)
        for line in (
            each for each in (*issued.invoice.charges, *issued.invoice.income) if each.unit == "kWh"
        ):
            lines[line.name.rpartition(", ")[2]] += line.quantity * 10**6
        for row in table_rows(pdf_of(town.invoices, issued).with_suffix(".csv.gz")):
            table[row["metering_point"]] += Decimal(row["received_kwh"] or row["given_kwh"]) * 10**6
        assert lines == table == milli_wh[issued.customer.name]
    assert run(town).invoices == []

    later_s, day = (
        INSTALLED_S + 400 * DAY_S,
        community(CLOCK_CHANGE, consumers=(100, 10, 100), producers=(100, 90)),
    )
    assert len(day[0].starts) == 92
    import_values(town, day, now_s=later_s)
    for old, new in zip(points, day, strict=True):
        at = old.starts.index(new.starts[0])
        for code, values in new.series.items():
            old.series[code][at : at + 92] = values
    (town.path / "tariff.yaml").write_text(TARIFF.replace("10.25", "14"))  # billed months keep theirs

    async def correct():
        async with started(town, later_s) as (office, ledger):
            report = await write_run(office)
            ref = SplitBillRef(
                party_id="eeg.home0001", slot_start_s=town.settings.slots_of(date(2025, 3, 1)).start
            )
            asked = (replace(ref, version=each) for each in (1, 2))
            bills = [
                await office.utility.evaluate("metering:read_split_bill", each, SplitBill) for each in asked
            ]
            proof = await asyncio.to_thread(prove_split, town, ledger, "home0001", date(2025, 3, 1))
            march = PeriodRef(organisation="eeg", slot_start_s=ref.slot_start_s)
            split = await office.utility.evaluate("metering:read_split", march, OfficialSplit)
            return report, bills, proof, split, await read_accounts(office.bank, ["eeg.home0005"])

    report, (first, second), proof, split, accounts = asyncio.run(correct())
    assert asked_cents(town) == cents_by_member(points)[0] != cents
    assert {(each.month, each.is_correction) for each in report.invoices} == {(date(2025, 3, 1), True)}
    assert any("2025-03: keeps the tariff" in each for each in report.warnings)
    assert {each.month for each in report.held} > {date(2025, 4, 1)}  # no file has come since
    assert second.corrects == first.tx_id
    assert accounts["eeg.home0005"].balance_nano == 0  # all that the ledger has billed is paid out

    genesis = proof.state.lineage.genesis_hash
    verdict = check_split_proof(proof, genesis)
    assert verdict.wrong == []
    assert verdict.bill == second
    assert [each.nano_per_wh for each in verdict.points] == [102_500, 80_000]
    assert [each.value.encode() for each in proof.state.values] == [encode(second)]  # and no sums
    assert split.billed_received_milli_wh == sum(split.received_milli_wh)
    assert split.billed_given_milli_wh == sum(split.given_milli_wh)
    assert split.billed_given_milli_wh == pytest.approx(split.billed_received_milli_wh, rel=1e-4)
    cheaper = replace(proof.statement.points[0], nano_per_wh=Int64Array([1]))
    with pytest.raises(ProofInvalid, match="not the one"):
        check_split_proof(replace(proof, statement=replace(proof.statement, points=(cheaper,))), genesis)
    assert b"102500" not in encode(second)


@pytest.mark.long
def test_missing_and_provisional_values_hold_up_only_their_members(town):
    points, later_s = community(date(2025, 10, 1), 31, **FACTORS), INSTALLED_S + 200 * DAY_S
    final = points[1].marks[:]
    points[1].marks[200] = "L3"
    import_values(town, points[:4], now_s=later_s)
    report = run(town, now_s=later_s)
    assert {each.home: each.reasons[0].partition(";")[0] for each in report.held} == {
        "home0002": f"{point_id(2)}, 2025-10-03: values are provisional",
        "home0005": f"{point_id(5)}, 2025-10-01 to 2025-10-31: values are missing",
    }
    assert len(report.invoices) == 2
    assert "2025-10: earlier months have no values, and are not invoiced" in report.warnings
    points[1].marks = final
    import_values(town, points, now_s=later_s)
    assert [each.is_correction for each in run(town, now_s=later_s).invoices] == [False, False]
    assert len(points[0].starts) == 31 * 96 + 4
    assert asked_cents(town) == cents_by_member(points)[0]


@pytest.mark.long
def test_provisional_values_can_be_billed_and_a_late_move_takes_a_bill_back(tmp_path):
    changes = [*MONTHLY, ("bill_provisional = false", "bill_provisional = true")]
    town, points = (
        make_community(tmp_path / "eeg", changes=changes),
        community(date(2025, 3, 1), 31, **FACTORS),
    )
    import_members(town)
    points[2].marks[0] = "L3"
    import_values(town, points)
    (town.path / "tariff.yaml").write_text(TARIFF.replace("cents_per_kwh: 8", "cents_per_kwh: 0"))
    assert any(f"the price of {point_id(4)} (generation)" in each for each in run(town).warnings)
    [dora] = [each for each in read_issued(town.invoices) if each.customer.name == "Dora Neu"]
    assert [each.day for each in dora.days if each.estimated] == [date(2025, 3, 1)]
    import_members(
        town,
        f"home;meter;direction;since;until\n{dora.home};{point_id(3)};consumption;2025-02-10;2025-02-28\n",
    )
    report = run(town)
    assert [(each.corrects, each.asked_cents) for each in report.invoices] == [
        (dora.number, -dora.asked_cents)
    ]
    assert any(f"no member has {point_id(3)}" in each for each in report.warnings)


def test_newer_values_replace_older_ones_but_provisional_ones_never_final_ones(town):
    def imported(seed, mark, now_s):
        points = community(CLOCK_CHANGE, seed=seed, **FACTORS)
        for each in points:
            each.marks = [mark] * 92
        return import_values(town, points, now_s=now_s), sum(sum(each.shared) for each in points[:3])

    _, provisional = imported(1, "L3", INSTALLED_S)
    [march] = qualities(town)
    assert (march.provisional, march.missing, march.received_milli_wh) == (5 * 92, 5 * 30 * 96, provisional)
    assert (march.gaps[0].provisional, march.gaps[0].missing) == (
        ["2025-03-30"],
        ["2025-03-01 to 2025-03-29", "2025-03-31"],
    )
    imported(2, "L1", INSTALLED_S - 9)
    taken, substituted = imported(3, "L2", INSTALLED_S + 9)
    assert (len(taken.days), taken.warnings) == (1, [])
    for late in (imported(4, "L3", INSTALLED_S + 99), imported(5, "L1", INSTALLED_S)):
        assert late[0].days == set()
        assert "they are newer, or final" in str(late[0].warnings[0])
    [march] = qualities(town)
    assert (march.substituted, march.received_milli_wh, march.uneven_slots) == (5 * 92, substituted, 0)


def test_a_file_without_shared_energy_is_refused(town):
    [point] = community(CLOCK_CHANGE, consumers=(100,))[:1]
    point.series = {"G.01": point.series["G.01"]}
    with pytest.raises(DataError, match="has no shared energy"):
        import_values(town, [point])
    assert qualities(town) == []


def test_members_are_exported_as_they_are_imported_and_a_new_price_keeps_the_old_days(town):
    with closing(town.records()) as records:
        again = import_members(town, export_homes(town, records, separator=";").decode("utf-8-sig"))
        assert (len(again.unchanged), again.changed, again.new, again.faults) == (5, [], [], [])
        assert [(each.since, each.until) for each in records.households()][2] == (
            date(2025, 1, 1),
            date(2025, 2, 9),
        )
        import_members(town, f"{HEADING};{point_id(2)};consumption;2025-07-01;;12;Bernd Huber;Gasse 2;;de\n")
        assert [(each.until, each.cents_per_kwh) for each in records.points()["home0002"]] == [
            (date(2025, 6, 30), Decimal("9.99")),
            (None, Decimal(12)),
        ]


@pytest.mark.parametrize(
    ("rows", "fault"),
    [
        (f"9;{point_id(1)};consumption;2025-03-01;;;Zoe;Weg 9;;en", "two members have"),
        ("9;XX9;both;2025-03-01;;;Zoe;Weg 9;;en", "write consumption or generation"),
        ("9;XX9;consumption;;;;Zoe;Weg 9;;en", "first day in the community"),
        ("9;XX9;consumption;2025-03-01;2025-01-01;;Zoe;Weg 9;;en", "before the first day"),
        ("9;XX9;consumption;2025-03-01;;cheap;Zoe;Weg 9;;en", "is no price"),
        ("9;XX9;consumption;2025-03-01;;nan;Zoe;Weg 9;;en", "is no price"),
        ("9;=AT9+1;consumption;2025-03-01;;;Zoe;Weg 9;;en", "letters and digits"),
        ("9;XX9;consumption;2025-03-01;;;Zoe;Weg 9;;en\n9;XX9;consumption;2025-04-01;;;;;;", "in two rows"),
        (
            "9;XX9;consumption;2025-03-01;;;Zoe;Weg 9;;en\n9;XX8;generation;2025-03-01;;;Max;;;",
            "differs from line 2",
        ),
    ],
)
def test_a_bad_row_of_members_changes_nothing(town, rows, fault):
    result = import_members(town, f"{HEADING}{rows}\n")
    assert result.is_applied is False
    assert [fault in each.sentence for each in result.faults] == [True]


def test_a_tariff_with_grid_fees_is_refused_and_a_stopped_service_is_no_fault(town):
    assert {each.key: each.state.value for each in town_checks(town)}["market.service"] == "ok"
    fee = "  - {name: Grid fee, part: grid, energy_from: any, cents_per_kwh: 5}\nfeed_in:"
    (town.path / "tariff.yaml").write_text(TARIFF.replace("feed_in:", fee))
    with pytest.raises(TariffError, match="remove Grid fee"):
        town.tariff()


def test_erasure_takes_the_values_that_only_that_member_had(town):
    import_values(town, community(CLOCK_CHANGE, **FACTORS))
    with closing(town.records()) as records:
        records.erase("home0001")
        records.erase("home0003")
        left = {point for (point, _), _ in records.point_values(records.value_months()[0])}
    assert left == {point_id(2), point_id(3), point_id(5)}


@pytest.mark.long
def test_an_invoice_stands_while_values_are_cancelled_and_their_replacement_corrects_it(town):
    points = community(date(2025, 3, 1), 31, **FACTORS)
    import_values(town, points)
    run(town)
    with closing(town.records()) as records:
        records.change_household("home0002", connection_kw=400)  # for 100 kWh in a quarter hour

    def run_after(status, hours):
        now_s = INSTALLED_S + hours * 3_600
        series = metering_data(points[1].id, points[1].starts[0], [100], product="2404050010123")
        created = f"2025-04-20T{8 + hours:02d}:00:00Z"
        (file := town.path / "e66.xml").write_text(sdat(series, created=created, status=status))
        with closing(town.records()) as records:
            take_split_file(town, records, file, now_s=now_s)
        return run(town, now_s=now_s)

    cancelled, replaced = run_after(1, 1), run_after(5, 2)
    assert cancelled.invoices == []
    assert [each.home for each in cancelled.held] == ["home0002"]
    [correction] = replaced.invoices
    assert (correction.home, correction.is_correction) == ("home0002", True)
    assert correction.asked_cents == pytest.approx(100 * 9.99 * 1.2, abs=1)  # at night it had had no share


def test_a_metering_point_that_postgresql_could_not_store_is_refused(town):
    rows = report_rows(community(CLOCK_CHANGE, **FACTORS))
    damaged = [["AT\0" if cell == point_id(2) else cell for cell in row] for row in rows]
    write_sheet(file := town.path / "report.xlsx", damaged)
    with closing(town.records()) as records, pytest.raises(DataError, match="invisible character"):
        take_split_file(town, records, file, now_s=INSTALLED_S)


def leave(town, home, day):
    with closing(town.records()) as records:
        ask_for_erasure(records, records.household(home), day)


def erasure_notes(town):
    with closing(town.records()) as records:
        return list(map(str, erase_due(town, records, date(2025, 8, 1))))


@pytest.mark.long
def test_days_that_an_erased_member_has_paid_are_not_billed_again(town):
    points, later_s = community(date(2025, 3, 1), 31, **FACTORS), INSTALLED_S + 3_600
    import_values(town, points)
    leave(town, "home0002", date(2025, 3, 14))
    [paid] = [each for each in run(town).invoices if each.home == "home0002"]
    assert erasure_notes(town) == ["home0002 is erased"]
    assert [each.home for each in import_members(town).new] == ["home0006"]  # the list still has him
    import_values(town, points)

    report = run(town, now_s=later_s)
    assert report.invoices == []
    assert [each.home for each in report.held] == ["home0006"]
    assert f"invoice {paid.number} has billed its meter until 2025-03-15" in report.held[0].reasons[0]
    import_members(town, f"home;meter;direction;since\nhome0006;{point_id(2)};consumption;2025-03-16\n")
    report = run(town, now_s=later_s)
    assert report.held == []
    assert [(each.home, each.is_correction) for each in report.invoices] == [("home0006", False)]


@pytest.mark.long
def test_erasure_waits_for_the_last_invoice_although_a_run_before_any_file_had_nothing_to_write(town):
    leave(town, "home0002", date(2025, 1, 30))
    assert run(town).invoices == []
    assert "it has no invoice for 2025-01" in erasure_notes(town)[0]
    import_values(town, community(date(2025, 1, 1), 31, **FACTORS))
    assert "it has no invoice for 2025-01" in erasure_notes(town)[0]
    run(town)
    assert erasure_notes(town) == ["home0002 is erased"]


@pytest.mark.long
def test_a_month_that_is_too_old_for_the_ledger_holds_up_no_other(town):
    for first in (date(2025, 1, 1), date(2025, 3, 1)):
        import_values(town, community(first, 31, **FACTORS))
    report = run(town, now_s=INSTALLED_S + (5 * 366 - 60) * DAY_S)
    assert {each.month for each in report.invoices} == {date(2025, 3, 1)}
    assert report.held[0].month == date(2025, 1, 1)
    assert "more than five years ago" in report.held[0].reasons[0]


@pytest.mark.long
@pytest.mark.parametrize("has_accounts", [False, True])
def test_months_whose_invoices_a_restore_has_lost_change_no_later_payment(town, has_accounts):
    if has_accounts:
        import_values(town, community(date(2025, 1, 1), 31, **FACTORS))
        run(town)
    import_values(town, community(date(2025, 2, 1), 59, **FACTORS))
    write_gap(town.invoices, Gap(last_number=20, lost_months=("2025-02",)))

    preview, report = run(town, preview_run), run(town)
    assert preview.invoices == report.invoices
    assert [each.month for each in report.invoices] == [date(2025, 3, 1)] * 4
    assert [each.due_cents for each in report.invoices] == [each.asked_cents for each in report.invoices]
    assert not any("account" in each for each in (*report.warnings, *report.notes))


@pytest.mark.long
def test_the_rest_of_a_quarter_that_a_restore_has_lost_stays_off_the_ledger(tmp_path):
    import_members(town := make_community(tmp_path / "eeg"))
    import_values(town, community(date(2025, 3, 1), 31, **FACTORS))
    write_gap(town.invoices, Gap(last_number=20, lost_months=("2025-02",)))

    async def write(office):
        return await write_run(office), await read_known_accounts(office, ["home0002", "home0005"])

    report, accounts = run(town, write)
    assert (report.invoices, report.held) == ([], [])
    assert any(
        each.startswith("2025-03, home0005: invoices that were sent are lost") for each in report.notes
    )
    assert not any(each.balance_nano for each in accounts.values())


@pytest.mark.long
def test_values_that_no_connection_and_no_community_can_have_hold_up_only_their_member(town):
    points = community(date(2025, 3, 1), 31, **FACTORS)
    true = points[1].series["G.03"][:]
    points[1].series["G.03"][96:] = [9_999 * 10**6] * (len(true) - 96)
    import_values(town, points)
    preview, report = run(town, preview_run), run(town)
    assert preview.held == report.held
    assert [(each.home, each.reasons) for each in report.held] == [
        ("home0002", [f"{point_id(2)}, 2025-03-02 to 2025-03-31: {TOO_MUCH}"])
    ]
    assert len(report.invoices) == 3
    points[1].series["G.03"] = true
    import_values(town, points)
    assert run(town).held == []
    assert asked_cents(town) == cents_by_member(points)[0]


def test_a_list_by_metering_points_states_a_members_connection(town):
    rows = f"home;meter;direction;since;connection_kw\nhome0002;{point_id(2)};consumption;2025-01-01;"
    [changed] = import_members(town, f"{rows}400").changed
    assert [(each.column, each.after) for each in changed.fields] == [("connection_kw", "400")]
    assert import_members(town, rows).changed == []
    with closing(town.records()) as records:
        assert records.household("home0002").connection_kw == 400


@pytest.mark.long
def test_large_members_need_no_stated_connection_and_a_bill_that_the_ledger_refuses_holds_up_no_other(town):
    points = community(date(2025, 3, 1), 31, **FACTORS)
    for name, point in (("G.03", points[1]), ("G.01T", points[4])):  # 20 MW, and both sides agree
        point.series[name] = [each + 5_000 * 10**6 for each in point.series[name]]
    import_values(town, points)
    import_members(
        town, f"home;meter;direction;since;cents_per_kwh\nhome0002;{point_id(2)};consumption;2025-01-01;90\n"
    )
    report = run(town)
    assert [each.home for each in report.held] == ["home0002"]
    assert report.held[0].reasons == [str(NO_CREDIT)]
    assert {each.home for each in report.invoices} == {"home0001", "home0004", "home0005"}
    assert [each.due_cents for each in report.invoices] == [each.asked_cents for each in report.invoices]
