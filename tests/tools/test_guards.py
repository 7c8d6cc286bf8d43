"""The command that removes guards lists exactly those that no test needs."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tools.guards.switches import Switches, rewrite

ROOT = Path(__file__).parents[2]

SOURCE = """
MOST = 100

def pay(amount, balance):
    if amount <= 0:
        raise ValueError("nothing to pay")
    if amount > MOST:
        raise ValueError("too much")
    return min(amount, max(balance, 0))
"""

TESTS = """
import pytest
from shop.till import pay

@pytest.fixture(scope="module")
def paid():
    return pay(50, 20)

def test_something_is_paid(paid):
    assert pay(5, 20) > 0

def test_the_balance_is_the_limit(paid):
    assert paid == 20

def test_nothing_is_refused():
    with pytest.raises(ValueError):
        pay(0, 20)
"""

MORE_TESTS = """
from shop.till import pay

def test_the_amount_is_paid():
    assert pay(5, 20) == 5

def test_a_debtor_pays_nothing():
    assert pay(5, -20) == 0
"""


def evaluate(source, removed=None):
    """Run code without one guard. Return its `result`, and the names of the guards that took effect."""
    switches = Switches()
    switches.removed = removed and f"file.py module: {removed}"
    names = {"__switches__": switches, "within": lambda value, whole: min(max(value, 0), whole)}
    exec(rewrite(source, "file.py")[0], names)
    return names["result"], {key.partition(": ")[2] for key in switches.effective}


@pytest.mark.parametrize(
    ("source", "names"),
    [
        ("max(x, 0)", ["0 in max(x, 0)"]),
        ("min(-LIMIT, x)", ["-LIMIT in min(-LIMIT, x)"]),
        ("np.minimum(x, y)", ["x in np.minimum(x, y)", "y in np.minimum(x, y)"]),
        ("clip(x, y, z)\nclip(x, y, z)", ["clip(x, y, z)", "clip(x, y, z) (2)"]),
        ("if x: raise E\nelif y: pass\nelse: raise E", ["if x", "unless y"]),
        ("max(values)\nmin(*values, 0)\nctx.within('accounts')\nif x: pass", []),
    ],
)
def test_guards_are_conditions_that_raise_and_each_limit_of_a_bound(source, names):
    _, guards = rewrite(source, "file.py")
    assert [guard.name.removeprefix("module: ") for guard in guards] == names


@pytest.mark.parametrize(
    ("bound", "guard", "bounded", "unbounded"),
    [
        ("max(-int(3), 0)", "0 in max(-int(3), 0)", 0, -3),
        ("within(int(9), 4)", "4 in within(int(9), 4)", 4, 9),
        ("min(int(1), int(2), int(3))", "int(1) in min(int(1), int(2), int(3))", 1, 2),
        ("max(int(-3), 5, key=abs)", "5 in max(int(-3), 5, key=abs)", 5, -3),
    ],
)
def test_a_bound_keeps_its_result_until_it_is_removed(bound, guard, bounded, unbounded):
    assert evaluate(f"result = {bound}") == (bounded, {guard})
    assert evaluate(f"result = {bound}", removed=guard)[0] == unbounded


def test_a_bound_that_changes_nothing_takes_no_effect():
    assert evaluate("result = max(int(3), 0)") == (3, set())


@pytest.mark.parametrize(
    ("source", "guard"),
    [
        ("if (result := 7): raise KeyError", "if (result := 7)"),
        ("if 0: result = 7\nelse: raise KeyError", "unless 0"),
    ],
)
def test_a_condition_refuses_until_it_is_removed(source, guard):
    with pytest.raises(KeyError):
        evaluate(source)
    assert evaluate(source, removed=guard)[0] == 7


@pytest.fixture
def project(tmp_path):
    for name, text in {"shop/till.py": SOURCE, "tests/shop/test_till.py": TESTS}.items():
        write(tmp_path / name, text)
    return tmp_path


def write(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def run(project, *arguments):
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "tools.guards", *arguments]
    return subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True)


def counts(done):
    """Return the numbers of all, noticed, excepted and untested guards."""
    return [int(word) for word in done.stdout.splitlines()[-1].split()[:4]]


def test_untested_guards_are_listed_until_each_has_a_test_or_an_exception(project):
    done = run(project, "shop")
    assert done.returncode == 1
    assert "shop/till.py:7: it takes effect in no test\n    pay: if amount > MOST\n" in done.stdout
    assert "shop/till.py:9: no test fails without it\n    pay: amount in min(" in done.stdout
    assert counts(done) == [5, 2, 0, 3]
    assert (project / "shop/till.py").read_text() == SOURCE

    write(project / "tests/shop/test_more.py", MORE_TESTS)
    write(project / "tools/guards/exceptions.toml", '["shop/till.py"]\n"pay: if amount > MOST" = "A reason."')
    done = run(project, "shop", "--resume")
    assert done.returncode == 0
    assert counts(done) == [5, 4, 1, 0]


def test_a_resumed_run_repeats_only_the_tests_of_changed_files(project):
    write(project / "tests/shop/test_once.py", "def test_once():\n    open('ran', 'x').close()")
    run(project, "shop")
    write(project / "tests/shop/test_till.py", TESTS.replace("paid == 20", "paid > 0"))
    assert counts(run(project, "shop", "--resume")) == [5, 1, 0, 4]


def test_an_exception_for_a_guard_that_has_a_test_is_reported(project):
    write(project / "tools/guards/exceptions.toml", '["shop/till.py"]\n"pay: if amount <= 0" = "A reason."')
    assert "remove this entry" in run(project, "shop").stdout


def test_a_test_that_fails_anyway_stops_the_command(project):
    write(project / "tests/shop/test_broken.py", "def test_broken():\n    assert False")
    done = run(project, "shop")
    assert done.returncode == 2
    assert "test_broken fails although no guard is removed" in done.stdout


def test_a_test_that_needs_an_earlier_one_does_not_count_as_noticing_a_guard(project):
    tests = "from shop.till import pay\nseen = []\n"
    tests += "def test_first():\n    seen.append(1)\ndef test_second():\n    pay(5, -1)\n    assert seen"
    write(project / "tests/shop/test_till.py", tests)
    assert "test_second fails when it runs alone" in run(project, "shop").stdout


def test_a_module_of_the_contracts_gets_its_switches():
    script = """
from tools.guards.switches import Switches, install
install(["chaincode/metering/by_meter.py"], switches := Switches())
from chaincode.metering.by_meter import kept_wh
print(kept_wh(5, 3), *switches.effective)
"""
    printed = subprocess.check_output([sys.executable, "-c", script], cwd=ROOT, text=True)
    assert printed == "3 chaincode/metering/by_meter.py kept_wh: agreed_wh in within(metered_wh, agreed_wh)\n"


def test_only_the_files_of_a_change_are_tried(project):
    author = ["-c", "user.name=Test", "-c", "user.email=test@example.org"]
    for arguments in (["init"], ["add", "."], [*author, "commit", "-m", "Add a till"]):
        subprocess.run(["git", *arguments], cwd=project, check=True, capture_output=True)
    write(project / "shop/new.py", "def refund(amount):\n    return max(amount, 0)")
    assert counts(run(project, "shop", "--since", "HEAD")) == [1, 0, 0, 1]


@pytest.mark.parametrize(
    "arguments", [["nowhere"], ["shop", "--since", "nothing"], ["shop", "--tests", "nowhere"]]
)
def test_a_wrong_argument_is_named(project, arguments):
    done = run(project, *arguments)
    assert done.returncode == 2
    assert arguments[-1] in done.stderr
