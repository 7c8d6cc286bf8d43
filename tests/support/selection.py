"""A pytest plug-in that divides the tests into quick ones, for `make test`, and long ones.

A quick test needs no program but Python, no git history, no root, and only the dependency group `test`.
"""

from pathlib import Path

import pytest

QUICK_MARKS = "not long and not soak"

QUICK = (
    "examples/",
    "tests/chaincode/",
    "tests/identity/",
    "tests/loadtest/test_arrivals.py",
    "tests/loadtest/test_locust.py::test_locust_counts_what_the_ledger_executes",
    "tests/loadtest/test_tally.py",
    "tests/market/agents/test_agent.py",
    "tests/market/agents/test_simulated_house.py",
    "tests/market/billing/bank/test_postal_addresses.py",
    "tests/market/billing/bank/test_camt.py",
    "tests/market/billing/bank/test_checks.py",
    "tests/market/billing/bank/test_erasure.py",
    "tests/market/billing/bank/test_follow_ups.py",
    "tests/market/billing/bank/test_invoice_balances.py",
    "tests/market/billing/bank/test_outside_formats.py",
    "tests/market/billing/bank/test_pain.py",
    "tests/market/billing/bank/test_payout_limit.py",
    "tests/market/billing/bank/test_posting.py",
    "tests/market/billing/bank/test_printed_references.py",
    "tests/market/billing/bank/test_verifying.py",
    "tests/market/billing/bills/",
    "tests/market/billing/invoicing/test_corrections.py",
    "tests/market/billing/invoicing/test_home_month.py",
    "tests/market/billing/invoicing/test_late_amounts.py",
    "tests/market/billing/invoicing/test_late_readings.py",
    "tests/market/billing/invoicing/test_metered_invoices.py",
    "tests/market/billing/invoicing/test_off_ledger_days.py",
    "tests/market/billing/invoicing/test_payment.py",
    "tests/market/billing/invoicing/test_self_billing.py",
    "tests/market/billing/invoicing/test_shared_fees.py",
    "tests/market/billing/test_customers.py",
    "tests/market/meter_files/curves/test_late_times.py",
    "tests/market/meter_files/curves/test_meter_sides.py",
    "tests/market/meter_files/curves/test_plausibility.py",
    "tests/market/meter_files/curves/test_quality.py",
    "tests/market/meter_files/large/test_row_order.py",
    "tests/market/meter_files/meter_table/test_contradictions.py",
    "tests/market/meter_files/meter_table/test_dialects.py",
    "tests/market/meter_files/meter_table/test_elhub.py",
    "tests/market/meter_files/meter_table/test_layouts.py",
    "tests/market/meter_files/meter_table/test_meanings.py",
    "tests/market/meter_files/meter_table/test_publishers.py",
    "tests/market/meter_files/splits/test_reading.py",
    "tests/market/meter_files/standards/test_green_button.py",
    "tests/market/meter_files/standards/test_nem12.py",
    "tests/market/meter_files/tables/test_moments.py",
    "tests/market/meter_files/tables/test_numbers.py",
    "tests/market/meter_files/tables/test_sources.py",
    "tests/market/meter_files/tables/test_table.py",
    "tests/market/meter_files/tables/test_times.py",
    "tests/market/meter_files/test_file_formats.py",
    "tests/market/devices/test_api.py",
    "tests/market/devices/test_budget.py",
    "tests/market/devices/test_check.py",
    "tests/market/devices/test_controls.py",
    "tests/market/devices/test_evcc_link.py",
    "tests/market/devices/test_forecast_solar.py",
    "tests/market/devices/test_guard.py",
    "tests/market/devices/test_obedience.py",
    "tests/market/devices/test_other_batteries.py",
    "tests/market/devices/test_profile.py",
    "tests/market/devices/test_settings.py",
    "tests/market/devices/test_weather_sources.py",
    "tests/market/office/customers/test_member_list.py",
    "tests/market/office/homes/test_leavers.py",
    "tests/market/office/test_next_steps.py",
    "tests/market/office/partners/test_shared_energy.py",
    "tests/market/office/test_text_cells.py",
    "tests/market/office/test_current_day.py",
    "tests/market/portal/test_access.py",
    "tests/market/portal/test_book.py",
    "tests/market/portal/test_console_navigation.py",
    "tests/market/portal/test_home.py",
    "tests/market/portal/test_ledger_pages.py",
    "tests/market/portal/test_proof.py",
    "tests/market/portal/test_sign_in.py",
    "tests/market/portal/test_today.py",
    "tests/market/simulation/replay/test_replay.py::test_a_town_trades_and_is_billed_and_nobody_pays_more_than_alone",
    "tests/market/tariffs/test_entsoe.py",
    "tests/market/tariffs/test_history.py",
    "tests/market/tariffs/test_invoice_lines.py",
    "tests/market/tariffs/test_invoice_share.py",
    "tests/market/tariffs/test_mistakes.py",
    "tests/market/tariffs/test_planning.py",
    "tests/market/tariffs/test_price_json.py",
    "tests/market/tariffs/test_price_server.py",
    "tests/market/tariffs/test_price_table.py",
    "tests/market/tariffs/test_sources.py",
    "tests/market/tariffs/test_tariff.py",
    "tests/network/application/",
    "tests/network/solo/",
    "tests/wattloom/test_databases.py",
    "tests/tools/test_install_tools.py",
    "tests/tools/test_lanes.py",
    "tests/wattloom/test_messages.py",
)
"""Folders, files and single tests. All other tests are long, as are those here that have the mark."""

PROGRAM_FIXTURES = {"engine_program", "postgres", "token"}


def pytest_configure(config):
    """Select the quick tests, unless the command line has `-m` or names what to run."""
    whole_suite = {config.rootpath, config.rootpath / "tests", config.rootpath / "examples"}
    if not config.option.markexpr and {Path(path).resolve() for path in config.args} <= whole_suite:
        config.option.markexpr = QUICK_MARKS


def pytest_ignore_collect(collection_path, config):
    """Do not import files without quick tests in a quick run, because that takes time and more packages."""
    if config.option.markexpr != QUICK_MARKS:
        return None
    for entry in QUICK:
        path = config.rootpath / entry.partition("::")[0]
        if path.is_relative_to(collection_path) or collection_path.is_relative_to(path):
            return None
    return True


def pytest_collection_modifyitems(items):
    for item in items:
        if not _is_quick(item):
            item.add_marker(pytest.mark.long)


def _is_quick(item):
    is_random = getattr(item.obj, "is_hypothesis_test", False)
    needs_program = not PROGRAM_FIXTURES.isdisjoint(item.fixturenames)
    return item.nodeid.startswith(QUICK) and not is_random and not needs_program
