"""A command replaces only its own earlier output, and reports are for their owner."""

import json
import os

import pytest
import typer

from identity.files import write_private
from market.pages import write_page
from wattloom.terminal import require_figures, require_report


def test_an_earlier_report_is_replaced_and_becomes_private(tmp_path):
    template, folder = tmp_path / "study.html", tmp_path / "out"
    template.write_text('{% extends "page.html" %}')
    require_report("--out", folder / "study.html", folder / "study.json")
    page = write_page(folder, template, numbers={}, pictures={"plot.png": b"png"})
    page.chmod(0o644)
    require_report("--out", page, folder / "study.json")
    write_page(folder, template, numbers={}, pictures={"plot.png": b"png"})
    assert [each.stat().st_mode & 0o777 for each in folder.iterdir()] == [0o600] * 3


@pytest.mark.parametrize("name", ["report.html", "report.csv"])
def test_a_report_replaces_no_file_of_the_user(tmp_path, capsys, name):
    (tmp_path / name).write_text("<title>My notes</title>")
    with pytest.raises(typer.Exit):
        require_report("--to", tmp_path / "report.html", tmp_path / "report.csv")
    assert f"{name}: exists already, and would be lost" in capsys.readouterr().err


def test_figures_replace_earlier_figures_but_no_tariff(tmp_path):
    file = tmp_path / "out"
    for earlier in ({"homes": 2}, [{"homes": 2}]):
        file.write_text(json.dumps(earlier, indent=2))
        require_figures("--figures", file)
    file.write_text("charges:\n  - {name: Energy}\n")
    with pytest.raises(typer.Exit):
        require_figures("--figures", file)


def test_output_may_go_into_a_pipe(tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    with os.fdopen(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        write_private(pipe, b"{}")
        assert reader.read() == b"{}"
