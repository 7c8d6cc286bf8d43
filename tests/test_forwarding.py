"""Moved modules and names are forwarded, shown on a small package with a table of its own."""

import subprocess
import sys
from importlib import import_module
from unittest import mock

import pytest

from wattloom.forwarding import Forwarder

FILES = {
    "__init__.py": "",
    "new/__init__.py": "from shop.new.till import till\n\n__all__ = ['till']",
    "new/till.py": "class Receipt: ...\n\ntill = Receipt()\nLIMIT = 3",
    "prices.py": "def gross(): ...",
    "lazy.py": "def __getattr__(name):\n    if name == 'late': return 7\n    raise AttributeError(name)",
    "old/__pycache__/stale.pyc": "",
}
MOVED = {
    "shop.old": "shop.new",
    "shop.oldest": "shop.old",
    "shop.gone.both": "shop.prices shop.new.till",
    "shop.prices:Slip": "shop.new.till:Receipt",
    "shop.lazy:gross": "shop.prices",
    "shop.old.till:gross": "shop.prices",
}
REMOVED = {"shop.old.safe": "it was unsafe; use shop.new.till", "shop.prices:guess": "use gross"}

quietly = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@pytest.fixture(autouse=True)
def shop(tmp_path, monkeypatch):
    for name, text in FILES.items():
        (tmp_path / "shop" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "shop" / name).write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "meta_path", [Forwarder(MOVED, REMOVED), *sys.meta_path])
    yield
    for name in [name for name in sys.modules if name.partition(".")[0] == "shop"]:
        del sys.modules[name]


def test_old_path_gives_the_same_object_and_warns_the_importing_line():
    with pytest.warns(DeprecationWarning, match="has moved") as warned:
        from shop.old.till import Receipt
    assert Receipt is import_module("shop.new.till").Receipt
    assert {each.filename for each in warned} == {__file__}
    assert str(warned[-1].message) == "shop.old.till.Receipt has moved to shop.new.till.Receipt"


def test_module_that_still_exists_warns_only_of_the_name_that_left():
    from shop.prices import gross  # noqa: F401

    with pytest.warns(DeprecationWarning, match="prices.Slip has moved to shop.new.till.Receipt") as warned:
        from shop.prices import Slip
    assert Slip is import_module("shop.new.till").Receipt
    assert [each.filename for each in warned] == [__file__]


@quietly
def test_module_keeps_its_own_lazy_names():
    from shop.lazy import gross, late

    assert gross == import_module("shop.prices").gross
    assert late == 7


@quietly
def test_split_module_is_found_below_a_package_that_is_gone():
    from shop.gone.both import LIMIT, gross

    assert LIMIT == 3
    assert gross == import_module("shop.prices").gross


@quietly
def test_what_moved_twice_is_found():
    from shop.oldest.till import LIMIT, gross

    assert LIMIT == 3
    assert gross == import_module("shop.prices").gross


@quietly
def test_old_import_changes_nothing_in_the_new_package():
    before = dict(vars(import_module("shop.new")))
    import_module("shop.old.till")
    assert vars(import_module("shop.new")) == before
    assert import_module("shop.old").till is before["till"]


@quietly
def test_star_import_takes_what_the_new_module_offers():
    names = {}
    exec("from shop.old import *", names)
    assert [name for name in names if not name.startswith("__")] == ["till"]


@quietly
def test_patch_by_the_old_path_reaches_the_new_module_and_is_undone():
    till = import_module("shop.new.till")
    with mock.patch("shop.gone.both.LIMIT", 4):
        assert till.LIMIT == 4
    assert till.LIMIT == 3


@quietly
@pytest.mark.parametrize(
    ("line", "told"),
    [
        ("import shop.old.safe", "shop.old.safe was removed: it was unsafe; use shop.new.till"),
        ("from shop.old import safe", "shop.old.safe was removed: it was unsafe"),
        ("from shop.prices import guess", "shop.prices.guess was removed: use gross"),
        ("import shop.old.never", "No module named 'shop.old.never'"),
        ("from shop.old.till import never", "cannot import name 'never'"),
        ("from shop.prices import never", "cannot import name 'never'"),
    ],
)
def test_removed_and_unknown_names_are_import_errors(line, told):
    with pytest.raises(ImportError, match=told):
        exec(line)


@pytest.mark.parametrize("package", ["chaincode", "identity", "loadtest", "market", "network"])
def test_each_package_starts_the_forwarding(package):
    code = f"import sys, {package}; print(type(sys.meta_path[0]).__name__)"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "Forwarder\n"
