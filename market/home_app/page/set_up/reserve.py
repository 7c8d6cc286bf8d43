"""The add-on's question about the battery's reserve, which is asked with the questions about the devices."""

from msgspec.structs import replace

from market.devices.home_assistant.setup import SetupQuestion
from market.home_app.reserve import RESERVE, proposed_percent, reserve_share
from market.households.household import HomeBattery
from wattloom.form import WrongField


def with_reserve(
    questions: list[SetupQuestion], typed: str | None, known: HomeBattery | None
) -> list[SetupQuestion]:
    """Insert the question about the reserve after the one about the battery's power, if there is one."""
    names = [each.name for each in questions]
    if "battery.power_kw" not in names:
        return questions
    question = SetupQuestion(name=RESERVE, text="Reserve", default=proposed_percent(known))
    if typed is not None:
        question = replace(question, default=typed)
        try:
            reserve_share(typed)
        except WrongField as wrong:
            question = replace(question, problem=wrong.what)
    after = names.index("battery.power_kw") + 1
    return [*questions[:after], question, *questions[after:]]
