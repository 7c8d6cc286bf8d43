import pytest

from market.service.settings import TEMPLATE, SettingsError, read_settings
from market.service.town import Town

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
        ("slot_minutes = 15", "slot_minutes = 20", "slot_minutes"),
        ('session = "12:00"', 'session = "noon"', "day.session: expected a time of day such as 06:30"),
        ('session = "12:00"', 'sessions = "12:00"', "day.sessions"),
        ('time_zone = "Europe/Vienna"', 'time_zone = "Vienna"', "time_zone"),
        ('organisation = "town"', "", "organisation"),
        ("slot_minutes = 15", "slot_minutes = 15 min", "TOML"),
    ],
)
def test_a_mistake_is_answered_with_file_and_field(tmp_path, was, becomes, named):
    file = tmp_path / "market.toml"
    assert was in TEXT
    file.write_text(TEXT.replace(was, becomes))
    with pytest.raises(SettingsError) as refusal:
        read_settings(file)
    assert str(file) in str(refusal.value)
    assert named in str(refusal.value)


def test_a_refused_market_leaves_no_folder_so_that_the_command_can_be_repeated(tmp_path):
    with pytest.raises(SettingsError):
        Town.create(tmp_path / "town", TEXT.replace("Vienna", "Wien"), now_s=0)
    assert not (tmp_path / "town").exists()
