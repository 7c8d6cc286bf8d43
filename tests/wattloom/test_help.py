"""The help of every command, as far as a program can judge it."""

import re

import pytest
import typer
from typer.testing import CliRunner

from wattloom.cli import PANELS, LazyCommand, app
from wattloom.help import OTHER_COMMANDS, PanelGroup, explanation, paragraphs, spelling

LARGE_GROUP = 8
UNITS = {
    r"_nano$|^price$": "nano",
    r"_wh$": "Wh",
    r"_kwh$": "kWh",
    r"_kw$": "kW",
    r"_ms$": "milliseconds",
    r"_s$|^seconds$|^grace$|^every$": "seconds",
    r"_minutes$": "minutes",
    r"(^|_)days$": "days",
}
"""The word that the help must have, by the parameter's name."""

SIMULATIONS = {
    "auction",
    "compare",
    "demo",
    "market advance",
    "market demo",
    "market practice",
    "market replay",
    "reproduce",
    "simulate auction",
    "simulate homes",
    "simulate linkability",
}


def walk(command, name=""):
    command = command.load() if isinstance(command, LazyCommand) else command
    yield name, command
    for below, each in getattr(command, "commands", {}).items():
        if not each.hidden:
            yield from walk(each, f"{name} {below}".strip())


COMMANDS = dict(walk(typer.main.get_command(app)))
GROUPS = {name: each for name, each in COMMANDS.items() if isinstance(each, PanelGroup)}
PARAMETERS = [
    (f"{name} {spelling(each)}", each)
    for name, command in COMMANDS.items()
    for each in command.params
    if not each.hidden
]
VALUES = [(name, each) for name, each in PARAMETERS if not getattr(each, "is_flag", False)]


def shown(*words):
    result = CliRunner().invoke(app, [*words, "--help"], env={"COLUMNS": "80"})
    assert result.exit_code == 0
    return result.output


def flowed(text):
    return " ".join(text.replace("│", " ").split())


def has_default_value(parameter):
    return parameter.default not in (None, "")


def test_every_parameter_is_explained_in_a_sentence_that_names_the_thing():
    vague = re.compile(r"(It|Its|Of|Who|Whose|What|Where|Which|Why|How|By|Such|In|With)\b")
    assert len(PARAMETERS) > 400
    assert [
        name
        for name, each in PARAMETERS
        if not re.fullmatch(r"[A-Z]\S* .+\.", each.help or "") or vague.match(each.help)
    ] == []


def test_every_value_has_an_example_or_choices_or_a_default_that_shows_its_form():
    assert [
        name
        for name, each in VALUES
        if not re.search(r"such as|as printed by", each.help)
        and not hasattr(each.type, "choices")
        and not has_default_value(each)
        and each.name != "password"  # people would use the example
    ] == []


def test_every_value_is_required_or_names_its_default_once():
    assert [
        name for name, each in VALUES if len(re.findall(r"Required\.|Default: ", explanation(each))) != 1
    ] == []


def test_a_default_in_words_never_hides_a_value():
    hidden = [name for name, each in VALUES if "Default: " in each.help and has_default_value(each)]
    assert [name for name in hidden if "--town" not in name] == []  # "." would tell less than its words


def test_no_help_repeats_what_is_added_to_it():
    assert [name for name, each in PARAMETERS if re.search(r"(?i)repeatable|be repeated", each.help)] == []


def test_every_quantity_names_its_unit():
    assert [
        name
        for name, each in VALUES
        for pattern, unit in UNITS.items()
        if re.search(pattern, each.name) and not re.search(rf"\b{unit}\b", each.help)
    ] == []


def test_every_command_has_a_short_summary():
    assert [
        name
        for name, each in COMMANDS.items()
        if not re.fullmatch(r"[A-Z].{10,110}\.", paragraphs(each.help)[0])
    ] == []


def test_the_commands_that_only_simulate_say_so_first():
    leaves = {name: each for name, each in COMMANDS.items() if name not in GROUPS}
    assert {name for name, each in leaves.items() if each.help.startswith("Simulate ")} == SIMULATIONS


def test_commands_that_a_help_names_exist():
    texts = [*(each.help for each in COMMANDS.values()), *(each.help for _, each in PARAMETERS)]
    named = {
        each.strip()
        for text in texts
        for each in re.findall(r"`wattloom ((?:[a-z][a-z-]* ?)+)", flowed(text))
    }
    assert "market serve" in named
    assert named - set(COMMANDS) == set()


@pytest.mark.parametrize("name", GROUPS)
def test_a_large_group_has_each_command_in_one_panel(name):
    group = GROUPS[name]
    placed = [each for names in group.panels.values() for each in names]
    assert len(placed) == len(set(placed))
    assert set(placed) <= set(group.commands)
    if placed or len(group.commands) >= LARGE_GROUP:
        assert group.by_panel().get(OTHER_COMMANDS) is None


def test_the_top_help_leads_to_the_first_step_and_then_lists_the_panels():
    text = flowed(shown())
    places = [text.index(each) for each in ("`wattloom market demo`", "`wattloom market serve`", *PANELS)]
    assert places == sorted(places)


def test_a_parameter_is_shown_with_range_variable_and_default():
    assert "--homes INTEGER Number of homes. Range: 2 to 50. Default: 10." in flowed(shown("market", "demo"))
    receipt = flowed(shown("meter", "receipt"))
    assert "Usage: wattloom meter receipt [OPTIONS] FOLDER" in receipt
    assert "in Wh, such as 900. At least 0. Required." in receipt
    assert "variable: WATTLOOM_METER_PASSWORD. Default: the keys are not encrypted." in receipt
    assert "--strategy random|tariff|learning" in flowed(shown("auction"))


def test_no_help_is_cut_at_80_columns(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    for name, command in COMMANDS.items():
        command.get_help(command.context_class(command, info_name=name))
        text = capsys.readouterr().out
        assert max(map(len, text.splitlines())) <= 80, name
        for each in command.params:
            assert each.hidden or flowed(explanation(each)) in flowed(text), name
