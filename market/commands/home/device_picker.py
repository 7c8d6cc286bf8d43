"""Choose a home's devices among Home Assistant's entities, from options or by asking at a terminal.

Nothing is guessed. What no option says is asked; without a terminal it is refused, with the choices.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

import typer

from market.agents.pairing import HomeEquipment
from market.devices.home_assistant.discovery import Survey
from market.devices.home_assistant.setup import (
    DEVICES,
    NO_OUTDOOR,
    SetupChoice,
    SetupQuestion,
    finish,
    next_question,
    normal_target_c,
)
from market.devices.settings import HomeAssistantSettings
from market.home_app.settings import HomeError
from wattloom.form import WrongField

SHOWN: Final = 8
"""Entities in a question; any other can be typed."""


def pick_devices(
    found: Survey,
    given: Mapping[str, str],
    known: HomeEquipment,
    folder: Path,
    link: Mapping[str, str],
    *,
    may_ask: bool,
) -> tuple[HomeAssistantSettings, HomeEquipment]:
    """Return the entities beside `link`, and a model of the steered devices. May raise `HomeError`.

    `given` is what options have answered, and `may_ask` tells whether a person is at a terminal.
    """
    answers = dict(given)
    advised = {""}
    while (question := next_question(found, answers, known, folder, offers_forecasts=may_ask)) is not None:
        if question.advice not in advised:
            advised.add(question.advice)
            typer.echo(question.advice)
        if question.problem and not answers.get(question.name):
            raise HomeError(f"{question.text}: {question.problem}")
        answers[question.name] = _asked(question) if may_ask else _assumed(question)
    try:
        entities, model = finish(found, answers, known, folder, link)
    except WrongField as wrong:
        raise HomeError(f"--set {wrong}") from wrong
    if model.heat_pump and not (entities.outdoor or entities.weather) and NO_OUTDOOR not in advised:
        typer.echo(NO_OUTDOOR)
    preferred_c = model.heat_pump.kept_c if model.heat_pump else None
    normal_c = normal_target_c(answers)
    if preferred_c and normal_c and preferred_c != normal_c:
        typer.echo(
            f"Your agent heats to {preferred_c:g} °C, although the normal target is {normal_c:g} °C. "
            f"To change that, run this again with --set heat_pump.preferred_c={normal_c:g}."
        )
    return entities, model


def _assumed(question: SetupQuestion) -> str:
    if question.problem:
        raise HomeError(f"--set {question.name}: {question.problem}")
    if question.name in DEVICES:
        return "no"
    if question.is_optional or question.is_assumed:
        return question.default or ""
    labels = ", ".join(
        each.label if each.label.startswith(each.value) else f"{each.value} ({each.label})"
        for each in _shown(question)
    )
    raise HomeError(f"{question.text}: add --set {question.name}=VALUE{labels and f', with one of {labels}'}")


def _asked(question: SetupQuestion) -> str:
    """Return a choice by its number, or what is typed; "" for none."""
    if question.problem:
        typer.echo(question.problem)
    if question.name in DEVICES:
        return "yes" if typer.confirm(question.text, default=question.default == "yes") else "no"
    if not question.choices:
        default = (question.default or "") if question.is_optional else question.default
        return str(typer.prompt(question.text, default=default, show_default=bool(default))).strip()
    choices = [*_shown(question), *[SetupChoice("", "none")] * question.is_optional]
    numbered = {str(number): each for number, each in enumerate(choices, start=1)}
    typer.echo(f"{question.text}:")
    for number, each in numbered.items():
        typer.echo(f"  {number}  {each.label}")
    usual = next((number for number, each in numbered.items() if each.value == question.default), None)
    typed = str(typer.prompt("Number", default=usual)).strip()
    named = {each.label.casefold(): each.value for each in choices}
    return numbered[typed].value if typed in numbered else named.get(typed.casefold(), typed)


def _shown(question: SetupQuestion) -> tuple[SetupChoice, ...]:
    are_entities = all(each.label.startswith(f"{each.value} (") for each in question.choices)
    return question.choices[:SHOWN] if are_entities else question.choices
