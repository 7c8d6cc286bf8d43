import os
import subprocess
import sys

import msgspec
import pytest

from chaincode.installed import CONTRACTS
from chaincode.registry.errors import MembershipRefusal
from market.storage.settings import MarketSettings, TradingSettings
from network.transactions import LedgerRefusal
from network.wire import gateway_pb2
from tests.docs.pages import ROOT

CONTRACTS_PAGE = (ROOT / "docs" / "reference" / "contracts.md").read_text("utf-8")
GATEWAY_PAGE = (ROOT / "docs/reference/interfaces/gateway-api.md").read_text("utf-8")
SETTINGS_PAGE = (ROOT / "docs/reference/market/settings.md").read_text("utf-8")


WRITE = (
    "import pathlib, sys; from generate import write_reference; write_reference(pathlib.Path(sys.argv[1]))"
)


@pytest.mark.long
def test_pages_depend_on_neither_terminal_nor_hash_seed(tmp_path):
    terminal = {"COLUMNS": "40", "TERM": "dumb", "PYTHONHASHSEED": "7", "PYTHONPATH": str(ROOT / "tools")}
    subprocess.run([sys.executable, "-c", WRITE, tmp_path], env={**os.environ, **terminal}, check=True)
    written = list(tmp_path.rglob("*.md"))
    assert {"commands.md", "contracts.md", "market.md", "escrow.md"} <= {page.name for page in written}
    for page in written:
        assert page.read_bytes() == (ROOT / page.relative_to(tmp_path)).read_bytes()


@pytest.mark.parametrize("contract", CONTRACTS.values(), ids=lambda contract: contract.name)
def test_every_function_stands_on_the_page_with_its_roles(contract):
    page = (ROOT / "docs" / "reference" / "functions" / f"{contract.name}.md").read_text("utf-8")
    for function in contract.functions.values():
        assert f"### {contract.name}:{function.name}\n" in page
        assert f"| {function.kind} | {', '.join(function.roles)}" in page


def test_every_refusal_of_ledger_and_membership_stands_on_the_page():
    for refusal in (*LedgerRefusal.__subclasses__(), *MembershipRefusal.__subclasses__()):
        assert f"| `{refusal.code}` |" in CONTRACTS_PAGE


def test_every_method_and_message_of_the_gateway_stands_on_the_page():
    methods = gateway_pb2.DESCRIPTOR.services_by_name["Gateway"].methods
    assert all(f"| {method.name} |" in GATEWAY_PAGE for method in methods)
    assert all(f"### {name}\n" in GATEWAY_PAGE for name in gateway_pb2.DESCRIPTOR.message_types_by_name)


def test_the_settings_page_has_each_setting_with_its_default():
    for field in (*msgspec.structs.fields(MarketSettings), *msgspec.structs.fields(TradingSettings)):
        assert f"| `{field.name}` |" in SETTINGS_PAGE or f"## `[{field.name}]`" in SETTINGS_PAGE
    assert "| `set_off` | boolean | `true` | Whether" in SETTINGS_PAGE
    assert "| `invoices_on` | integer, 2 to 28 | `5` | The day" in SETTINGS_PAGE


@pytest.mark.parametrize(
    ("name", "row"),
    [
        ("homes/home-settings", "| `tick_s` | integer, 5 to 60 | `20` |"),
        ("homes/home-settings", '| `grid_positive` | `"export"`, `"import"` | required |'),
        ("homes/home-settings", "| `extra_holidays` | list of up to 20 strings | not set |"),
        ("operation/network-file", "| `keep_blocks` | integer, at least 1,000 | `100000` |"),
    ],
)
def test_a_page_of_settings_gives_each_type_and_default(name, row):
    assert row in (ROOT / "docs" / "reference" / f"{name}.md").read_text("utf-8")


def test_the_page_of_routes_lists_json_downloads_and_the_forms_of_the_agent():
    page = (ROOT / "docs/reference/interfaces/portal-api.md").read_text("utf-8")
    portal, agent = page.split("## An agent at home")
    for route in ("GET /homes.json", "GET /money/day/DAY.csv", "GET /money/proof/PERIOD"):
        assert f"| `{route}` |" in portal
    assert "| `POST /today/override` |" in agent
    assert "| `GET /evcc/grid`, `GET /evcc/feedin` |" in agent
    assert "|  |" not in page, "a route has no docstring"
