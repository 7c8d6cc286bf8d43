"""What the import rules of pyproject.toml cannot say."""

import subprocess
import sys

import grimp

from wattloom.cli import ROOMS


def test_no_two_files_import_each_other():
    graph = grimp.build_graph(*ROOMS, "wattloom", cache_dir=None)
    imports = {
        (one, other) for one in graph.modules for other in graph.find_modules_directly_imported_by(one)
    }
    assert len(imports) > 1_000
    pairs = {(one, other) for one, other in imports if one < other and (other, one) in imports}
    # Installed plug-ins may import `SlotBill` from its former module, which loads it only when they do.
    assert pairs == {("chaincode.metering.by_meter", "chaincode.metering.slot_bill")}


def test_only_commands_import_the_command_line_library():
    graph = grimp.build_graph("market", include_external_packages=True, cache_dir=None)
    importers = graph.find_modules_that_directly_import("typer")
    assert {
        each for each in importers if not each.startswith(("market.commands.", "market.studies."))
    } == set()


def test_the_portal_and_the_service_start_without_solver_and_pdf_libraries():
    modules = "market.commands.market.main, market.portal.server, market.portal.app, market.service.serving"
    slow = {"cvxpy", "numba", "fpdf", "fontTools", "uharfbuzz", "qrbill", "reportlab"}
    program = f"import sys, {modules}; print(sorted({slow} & set(sys.modules)))"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "[]\n"


def test_the_health_checks_load_neither_the_service_nor_its_duties():
    program = "import sys, market.service.health.checks; print(*sys.modules)"
    loaded = set(subprocess.check_output([sys.executable, "-c", program], text=True).split())
    assert loaded & {"market.service.market", "market.service.duties", "market.read_model.keeper"} == set()


def test_a_market_command_loads_neither_the_other_commands_nor_alembic(tmp_path):
    program = "import atexit, sys; atexit.register(lambda: print(*sys.modules)); import wattloom.__main__"
    command = [sys.executable, "-c", program, "market", "status", tmp_path]
    loaded = set(subprocess.run(command, capture_output=True, text=True, check=False).stdout.split())
    assert "market.commands.market.status" in loaded
    assert loaded & {"alembic", "fpdf", "market.commands.market.bank", "market.commands.market.main"} == set()
