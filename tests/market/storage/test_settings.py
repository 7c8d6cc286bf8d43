import re

import pytest
from structlog.testing import capture_logs

from market.storage.folder import Town
from market.storage.settings import TEMPLATE, SettingsError, parse_settings, read_settings

TEXT = TEMPLATE.substitute(
    organisation="town",
    chain_id="town",
    time_zone="Europe/Vienna",
    tariff="at-upper-austria-2025",
    slot_minutes=15,
    address="127.0.0.1:7460",
)


def test_the_template_is_a_valid_file(tmp_path):
    file = tmp_path / "market.toml"
    file.write_text(TEXT)
    assert read_settings(file).slot_s == 900


@pytest.mark.parametrize(
    ("was", "becomes", "named"),
    [
        (
            "slot_minutes = 15",
            "slot_minutes = 20",
            "line 8, slot_minutes: 20 is unknown; write one of 15, 30, 60",
        ),
        (
            'session = "12:00"',
            'session = "noon"',
            "line 19, day.session: is 'noon'; write a time of day such as",
        ),
        (
            'session = "12:00"',
            'sessions = "12:00"',
            "line 19, day.sessions: is unknown; write one of session,",
        ),
        ('session = "12:00"', "session = 12:00:00", "line 19, day.session: is 12:00:00; write a time of day"),
        ('session = "12:00"', "session = \u201c12:00\u201d", '"straight quotes"'),
        (
            'session = "12:00"',
            "credit = 9",
            "line 19, day.credit: is unknown here; write it at the top level",
        ),
        ('session = "12:00"', 'bills = "09:00"', "line 20, day.bills: is not valid TOML"),
        ('# host = "smtp', 'host = "smtp', "readings.host: is unknown here; write it under mail"),
        ("# [mail]", "[mail]", "mail: lacks host; add it"),
        ('time_zone = "Europe/Vienna"', 'time_zone = "Vienna"', "line 5, time_zone: "),
        ('organisation = "town"', "", "lacks organisation; add it, with at most 32 of a-z"),
        ('chain_id = "town"', 'chain_id = "my town"', "line 4, chain_id: is 'my town'; write 1 to 50"),
        ("slot_minutes = 15", "slot_minutes = 15 min", "line 8, slot_minutes: is not valid TOML"),
        ("credit = 500", "credit = 1.000", "line 9, credit: is 1.0; write a whole number"),
        ("credit = 500", "credit =\u00a0500", "no-break space; type the line anew"),
        ("at-upper-austria-2025", r"C:\Users\tariff.yaml", "write / in a path"),
    ],
)
def test_a_mistake_is_answered_with_file_line_field_and_remedy(tmp_path, was, becomes, named):
    file = tmp_path / "market.toml"
    assert was in TEXT
    file.write_text(TEXT.replace(was, becomes), "utf-8")
    with pytest.raises(SettingsError) as refusal:
        read_settings(file)
    assert str(file) in str(refusal.value)
    assert named in str(refusal.value)


@pytest.mark.parametrize(("end", "encoding"), [("\r\n", "utf-8-sig"), ("\r\n", "utf-16"), ("\r", "utf-8")])
def test_a_file_saved_on_another_system_means_the_same(tmp_path, end, encoding):
    saved = TEXT.replace("\n", end).encode(encoding)
    assert parse_settings(saved, tmp_path) == parse_settings(TEXT.encode(), tmp_path)


def test_a_mistake_in_a_database_url_does_not_show_its_password(tmp_path):
    with pytest.raises(SettingsError, match=r"databases\.records") as refusal:
        parse_settings(f"{TEXT}[databases]\nrecords = postgresql://me:secret@db/records".encode(), tmp_path)
    assert "secret" not in str(refusal.value)


@pytest.mark.parametrize(
    ("was", "becomes", "warning"),
    [
        ("[readings]", '[readings]\ntime_zone = "Wien"', "readings.time_zone: .*such as Europe/Berlin"),
        ("127.0.0.1:7460", "127.0.0.1", "line 13, ledger.address: .*write host:port"),
        ("# gateways = [", 'gateways = ["north.example", ', "ledger.gateways: 'north.example' has no port"),
    ],
)
def test_a_slip_with_which_a_market_may_have_run_is_a_warning(tmp_path, was, becomes, warning):
    with capture_logs() as logged:
        parse_settings(TEXT.replace(was, becomes).encode(), tmp_path)
    assert [bool(re.search(warning, each["event"])) for each in logged] == [True]


def test_a_refused_market_leaves_no_folder_so_that_the_command_can_be_repeated(tmp_path):
    with pytest.raises(SettingsError):
        Town.create(tmp_path / "town", TEXT.replace("Vienna", "Wien"), now_s=0)
    assert not (tmp_path / "town").exists()
