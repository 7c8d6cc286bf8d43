"""`make` installs what a target needs, follows pip's settings, and asks before it changes the system."""

import os
import sys
from pathlib import Path

import pytest

from tools import install_test_programs
from tools.install_packages import (
    direct_dependencies,
    read_lock,
    read_pip_settings,
    select_packages,
    translate_for_uv,
)


def names_for(*parts):
    return {package.name for package in select_packages(direct_dependencies(parts))}


def test_the_demo_gets_its_indirect_dependencies_and_no_tools():
    names = names_for("portal")
    assert {"flask", "llvmlite", "psycopg-binary", "pycparser", "setuptools"} <= names
    assert names.isdisjoint({"locust", "mypy", "playwright", "pytest"})


def test_a_developer_gets_the_whole_lock():
    assert names_for("all", "dev") == {package.name for package in read_lock()}


def test_a_dependency_that_is_not_locked_is_named():
    with pytest.raises(SystemExit, match=r"lacks new-library\. Run `make lock`"):
        select_packages({"flask", "new-library"})


def test_pips_settings_reach_uv_in_pips_order_of_precedence(tmp_path, monkeypatch):
    file = tmp_path / "pip.conf"
    file.write_text(
        "[global]\nindex-url = https://example.org/global\nretries = 1\nquiet = 1\n"
        "[install]\nindex-url = https://example.org/install\nfind-links =\n  one\n  two\n"
    )
    for name in [name for name in os.environ if name.startswith("PIP_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PIP_CONFIG_FILE", str(file))
    monkeypatch.setenv("PIP_RETRIES", "7")
    settings = read_pip_settings(Path(sys.executable))
    variables = translate_for_uv({name: settings[name] for name in ("index-url", "find-links", "retries")})
    assert variables["UV_DEFAULT_INDEX"] == "https://example.org/install"
    assert variables["UV_FIND_LINKS"] == "one,two"
    assert variables["UV_HTTP_RETRIES"] == "7"


@pytest.mark.parametrize("setting", ["no-index", "proxy", "no-binary"])
def test_pip_installs_if_it_has_a_setting_that_is_not_translated(setting):
    assert translate_for_uv({"retries": "1", setting: "1"}) is None


@pytest.mark.parametrize(("answer", "is_installed"), [("y", True), ("n", False), ("", False)])
def test_programs_are_listed_and_installed_only_with_consent(
    tmp_path, monkeypatch, capsys, answer, is_installed
):
    def ask(question):
        assert "- a server" in capsys.readouterr().out
        return answer

    monkeypatch.setattr("builtins.input", ask)
    command = [sys.executable, "-c", "import os, sys; os.mkdir(sys.argv[1])", tmp_path / "server"]
    assert install_test_programs.install({"a server": command}, ask=True) == is_installed
    assert (tmp_path / "server").exists() == is_installed
