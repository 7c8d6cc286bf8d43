"""`wattloom readings`: what somebody sees who tries a meter's file."""

import json

import pytest

from tests.market.commands.readings_command import call


def write(file, hours):
    rows = [f"2025-06-{1 + hour // 24:02d}T{hour % 24:02d}:00Z,ann,0.5" for hour in hours]
    file.write_text("\n".join(["slot_start,home_id,load_kwh", *rows]) + "\n")
    return file


@pytest.mark.parametrize(("missing", "warned"), [(2, False), (3, True)])
def test_a_gap_that_no_bill_accepts_is_reported_when_the_file_is_checked(tmp_path, missing, warned):
    file = write(tmp_path / "ann.csv", [*range(30), *range(30 + missing, 72)])
    result = call("check", file)
    assert result.exit_code == 0
    assert ("cannot be billed: ann" in result.stderr) == warned


def test_a_unit_may_be_written_in_small_letters(tmp_path):
    file = write(tmp_path / "ann.csv", range(24))
    file.write_text(file.read_text().replace("load_kwh", "usage"))
    assert "--unit kWh" in call("check", file).stderr
    assert "12.000" in call("check", file, "--unit", "kwh").stdout


def test_no_file_is_converted_onto_itself(tmp_path):
    file = write(tmp_path / "homes.csv", range(24))
    before = file.read_bytes()
    result = call("convert", file, "--to", file)
    assert result.exit_code == 2
    assert "name another" in result.stderr
    assert file.read_bytes() == before
    assert call("convert", file, "--to", tmp_path / "new.csv").exit_code == 0


def test_a_conversion_replaces_no_customer_list_and_is_for_its_owner(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    file, customers = write(tmp_path / "meters.csv", range(24)), tmp_path / "homes.csv"
    customers.write_text("home,name\nann,Ann\n")
    assert "exists already" in call("convert", file).stderr
    assert customers.read_text() == "home,name\nann,Ann\n"
    assert call("convert", file, "--to", "merged.csv").exit_code == 0
    assert (tmp_path / "merged.csv").stat().st_mode & 0o777 == 0o600


def test_a_faulty_home_is_named_and_the_others_are_shown(tmp_path):
    file = write(tmp_path / "homes.csv", range(24))
    file.write_text(file.read_text() + "2025-06-01T00:00Z,bob,much\n")
    result = call("check", file, "--json")
    facts = json.loads(result.stdout)
    assert result.exit_code == 2
    assert facts["homes"][0]["load_kwh"] == 12
    assert list(facts["left_out"]) == ["bob"]
    assert "bob is left out" in result.stderr


def test_a_converted_file_reads_the_same_and_holds_no_formula(tmp_path):
    file = write(tmp_path / "ann.csv", range(24))
    file.write_text(file.read_text().replace("ann,0.5", "=1+1,1.2340").replace("1.2340", "2.0", 1))
    assert call("convert", file, "--to", tmp_path / "new.csv").exit_code == 0
    assert ",=1+1" not in (tmp_path / "new.csv").read_text()
    old, new = (json.loads(call("check", each, "--json").stdout) for each in (file, tmp_path / "new.csv"))
    assert [(home["home_id"], home["load_kwh"]) for home in (*old["homes"], *new["homes"])] == [
        ("=1+1", 30.382)
    ] * 2
