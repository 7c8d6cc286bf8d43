"""The set-up's questions, the check's steps and the errors, in the language of the request."""

import re
from pathlib import Path
from typing import Final, cast

from babel.numbers import get_decimal_symbol
from markupsafe import Markup

from market.agents.ports import DeviceError
from market.devices.check_report import CheckStep
from market.devices.home_assistant.api import STARTING
from market.devices.home_assistant.profile import shipped_profiles
from market.devices.home_assistant.setup import (
    CUSTOM,
    MODEL,
    OTHER_BATTERY,
    READ_ONLY,
    TEMPERATURES,
    SetupChoice,
    SetupQuestion,
)
from market.home_app.reserve import RESERVE
from market.home_app.utility import NotAdmitted, PortalAway, WrongClock
from market.households.kinds import DeviceName
from market.portal.formats import power
from market.portal.language import gettext, language, locale, translated
from market.portal.today.device_words import WORDS_OF, device_name
from market.translation import translate
from network.client import NotAnswered
from wattloom.errors import WattloomError
from wattloom.form import WrongField, field_name
from wattloom.messages import Text, message_of, prefixed

TIMES: Final = ("car.returns", "car.leaves", "car.leaves_at_weekends")


def explain(error: WattloomError) -> str:
    """Say what has failed, and what to do."""
    if message_of(error) == STARTING:
        return gettext("Home Assistant is starting. Try again in a few minutes.")
    sentences = {
        NotAdmitted: gettext("The portal does not take this code, or no longer. Get a new one there."),
        WrongClock: gettext("The clock of this computer is wrong. Restart it while it has internet."),
        PortalAway: gettext("The portal does not answer. Check its address, and try again."),
        NotAnswered: gettext(
            "The ledger does not answer. Try again. If this stays, ask your utility for the ledger's "
            "address, cancel, and pair again with the same code."
        ),
        DeviceError: gettext("Home Assistant could not do this."),
    }
    return next(
        (text for kind, text in sentences.items() if isinstance(error, kind)), gettext("Not possible")
    )


def with_label(wrong: WrongField) -> Text:
    """Say what is wrong with an answer, after the label of its field if the form has one."""
    names = field_name(wrong.place), f"battery.{field_name(wrong.place)}"  # evcc's form has only a battery
    labels = (question_text(SetupQuestion(name=name, text="")) for name in names)
    label = next(filter(None, labels), "")
    return prefixed(label, wrong.what) if label else wrong.what


def is_open(question: SetupQuestion) -> bool:
    """Tell whether a question of the form has no valid answer."""
    return bool(question.problem) or not (question.default or question.is_optional)


def is_time(question: SetupQuestion) -> bool:
    """Tell whether a question asks for a time of day."""
    return question.name in TIMES


def answer_text(question: SetupQuestion) -> str:
    """Return the answer to show in a text field; a time has no seconds."""
    text = (question.default or "")[: 5 if is_time(question) else None]
    return local_number(text) if question.name in (*MODEL, *TEMPERATURES, RESERVE) else text


def local_number(text: str) -> str:
    """Return a number for a form's field with the reader's decimal sign. Any other text stays as it is."""
    return text.replace(".", get_decimal_symbol(locale())) if re.fullmatch(r"-?\d+\.\d+", text) else text


def question_text(question: SetupQuestion) -> str:
    """Return the text of a question. A question that comes from a profile keeps the profile's wording."""
    texts: dict[str, str] = {
        "grid": gettext("Power at the grid connection"),
        "sun": gettext("Solar power"),
        "sun_forecast": gettext("Solar forecast"),
        "weather": gettext("Weather forecast"),
        "outdoor": gettext("Outdoor temperature"),
        **{device: words().question for device, words in WORDS_OF.items()},
        "profile": gettext("Make"),
        "power": gettext("Sensor of its power"),
        "level": gettext("Sensor of its state of charge"),
        "mode": gettext("Selector of its mode"),
        "battery.normal": gettext("Mode in which nobody steers"),
        "charge": gettext("Mode that forces charging"),
        "discharge": gettext("Mode that forces discharging"),
        "set_point": gettext("Its set point"),
        "set_point_positive": gettext("A positive set point means"),
        "plugged_in": gettext("Sensor that tells whether the car is plugged in"),
        "normal": gettext("Its value when nobody steers"),
        "phases": gettext("Phases on which the car charges"),
        "switch": gettext("Switch that pauses charging"),
        "thermostat": gettext("Thermostat"),
        "indoor": gettext("Room temperature"),
        "device_id": gettext("Device ID: the end of the address of its page in Home Assistant"),
        "capacity_kwh": gettext("Capacity, in kWh"),
        "power_kw": gettext("Highest electric power, in kW"),
        "reserve_percent": gettext("Reserve that your agent never discharges, in per cent"),
        "need_kwh": gettext("Energy that the car takes on a usual day, in kWh"),
        "returns": gettext("The car is back by"),
        "leaves": gettext("On weekdays it leaves at"),
        "leaves_at_weekends": gettext("At weekends it leaves at"),
        "low_c": gettext("Lowest room temperature, in °C"),
        "high_c": gettext("Highest room temperature, in °C"),
        "comfort": gettext("What matters more when heating?"),
        "preferred_c": gettext("Preferred room temperature, in °C. Leave this empty for your usual target."),
        "normal_cooling": gettext(
            "Its target in cooling mode when nobody steers. Leave this empty if your agent shall not cool."
        ),
        "cooling.low_c": gettext("Lowest room temperature when cooling, in °C"),
        "cooling.preferred_c": gettext("Preferred room temperature when cooling, in °C"),
        "cooling.high_c": gettext("Highest room temperature when cooling, in °C"),
        "cooling.comfort": gettext("What matters more when cooling?"),
    }
    name = question.name
    field = question.name.partition(".")[2]
    if name.startswith(OTHER_BATTERY) and field == "power":
        return gettext("Power of a further battery, which is only read")
    if name in texts or field in texts:
        return texts.get(name) or texts[field]
    if name.endswith("_positive"):
        return gettext("A positive value of this sensor means")
    if name.endswith("_minus"):
        return gettext("Sensor for the other direction, if this one is never negative")
    if question.entity_id:
        sentence = gettext(
            "Value of %(entity)s when nobody steers. It is now %(value)s; a limit of 0 stops the device."
        )
        return sentence % {"entity": question.entity_id, "value": translated(question.present)}
    return question.text and of_profile(question.text)


def tariff_labels(*, is_spot: bool) -> dict[str, str]:
    """Return the label of each field of the tariff's form."""
    surcharge = gettext("Added to the spot price, in cents per kWh")
    price = gettext("Price, in cents per kWh")
    return {
        "cents_per_kwh": surcharge if is_spot else price,
        "periods": gettext("Hours with another price"),
        "feed_in_cents_per_kwh": gettext("Paid for feed-in, in cents per kWh"),
        "spot_source": gettext("Source of the spot prices"),
        "bidding_zone": gettext("Bidding zone: usually your country"),
        "spot_vat_percent": gettext("VAT on the spot price, in per cent"),
        "token": gettext("Token of the source"),
        "connection_kw": gettext("Highest power of your grid connection, in kW"),
        "export_limit_kw": gettext("Export limit of your inverter, if it has one, in kW"),
        "peak_per_kw_month": gettext("Price per kW and month, with VAT; not in cents"),
        "peak_least_kw": gettext("Lowest power that is billed, in kW"),
        "holidays": gettext("Country or region, if its public holidays have Sunday's prices"),
        "extra_holidays": gettext("Further holidays, as month and day or counted from Easter"),
        "time_zone": gettext("Time zone"),
        "currency": gettext("Currency"),
    }


def choice_text(question: SetupQuestion, choice: SetupChoice) -> str:
    """Return a choice; entities and their options keep the names that Home Assistant gives them."""
    if question.name.endswith(".profile"):
        ways = {CUSTOM: gettext("Another make"), READ_ONLY: gettext("Only read it, and do not steer it")}
        if choice.value in ways:
            return ways[choice.value]
        if (shipped := shipped_profiles().get(choice.value)) is None:
            return gettext("Your own, %(file)s", file=choice.value)
        title = translate(Path(__file__).parent, language(), shipped.title)
        is_found = choice.value in question.found
        return gettext("%(make)s, found in Home Assistant", make=title) if is_found else title
    words = {
        "yes": gettext("Yes"),
        "no": gettext("No"),
        "import": gettext("power from the grid"),
        "export": gettext("power to the grid"),
        "charging": gettext("charging"),
        "discharging": gettext("discharging"),
        "saving": gettext("A low bill"),
        "balanced": gettext("Both alike"),
        "steady": gettext("A steady temperature"),
    }
    if question.name == "heat_pump.comfort":
        words |= {"saving": gettext("Save by a lower temperature"), "balanced": gettext("Save by timing")}
    is_ours = "." not in question.name or question.name.endswith(("_positive", ".comfort"))
    return words.get(choice.value, choice.label) if is_ours else choice.label


def of_profile(text: str) -> str:
    """Translate a profile's text by the catalogue in this folder, or mark it as English."""
    found = translate(Path(__file__).parent, language(), text)
    return found if found != text else Markup('<span lang="en">{}</span>').format(text)


def step_name(device: str, action: str) -> str:
    """Name a step of the check."""
    actions = {
        "charge": gettext("charge"),
        "hold": gettext("hold"),
        "discharge": gettext("discharge"),
        "pause": gettext("pause"),
        "heat": gettext("heat"),
        "cool": gettext("cool"),
        "release": gettext("return to normal mode"),
    }
    return f"{device_name(cast('DeviceName', device))}: {actions[action]}"


def verdict(step: CheckStep) -> str:
    """Say how a step has ended."""
    words = {"passed": gettext("Passed"), "failed": gettext("Failed"), "skipped": gettext("Skipped")}
    return words[step.verdict]


def step_lines(step: CheckStep) -> list[str]:
    """Return what was measured in a step, and why it has not passed."""
    reasons = {
        "no_reading": gettext("It sends no reading. Check its sensors."),
        "by_hand": gettext("Somebody has set it by hand. Return it to its normal mode."),
        "level": gettext(
            "It is too full or too empty. Check again at a level between its reserve and 90 per cent."
        ),
        "not_charging": gettext("The car is not charging. Plug it in, and check again while it charges."),
        "limit": gettext("The connection limit or your comfort band leaves no room now. Check again later."),
        "stopped": gettext("The check was stopped."),
        "error": gettext("Your agent has found a fault in its readings or settings, or in Home Assistant."),
        "power": gettext("Its power did not follow. Check its make, and that nothing else steers it."),
        "meter": gettext(
            "Its sensor followed, but your meter did not. Check what their positive values mean."
        ),
        "not_shown": gettext("It does not show what was written. Reload its integration, and check again."),
        "unconfirmed": gettext(
            "Nothing shows whether it has followed. Check again while your home uses over 500 W more than "
            "the sun gives, or add a sensor of its power."
        ),
        "not_normal": gettext(
            "It did not return to normal mode. Look at its mode and limits in its own app."
        ),
    }
    lines = [reasons.get(step.reason, step.reason)]
    if step.asked is not None and step.measured_w is not None and step.meter_change_w is not None:
        figures = {"asked": step.asked, "measured": step.measured_w, "meter": step.meter_change_w}
        sentence = gettext("Asked %(asked)s, measured %(measured)s, change at the meter %(meter)s.")
        lines.insert(0, sentence % {name: _signed(watts) for name, watts in figures.items()})
    return list(filter(None, lines))


def _signed(watts: float) -> str:
    return "\N{MINUS SIGN}" * (round(watts) < 0) + power(abs(round(watts)))


WORDS: Final = {
    each.__name__: each
    for each in (
        is_open,
        is_time,
        answer_text,
        question_text,
        choice_text,
        of_profile,
        step_name,
        verdict,
        step_lines,
    )
}
"""The functions that templates may call."""
