"""Advice that differs in the add-on, where a family has buttons but no shell or settings file."""

from typing import Final

from wattloom.messages import Message

PICK_ANEW: Final = Message("choose “Pick devices anew” under “Set-up”")
START_CHECK: Final = Message("choose “I agree: start the check” under “Set-up”")

_is_addon = False


def advise_buttons() -> None:
    """Declare that this process is the add-on, so that its pages, sensors and log all name buttons."""
    global _is_addon
    _is_addon = True


def in_addon(with_buttons: Message, *, otherwise: Message) -> Message:
    """Return the advice that fits this process."""
    return with_buttons if _is_addon else otherwise


def or_pick_anew(in_settings: Message) -> Message:
    """Return advice about the settings file, or in the add-on the button that writes that file."""
    return in_addon(PICK_ANEW, otherwise=in_settings)


def run_check() -> Message:
    """Tell the family how to start the check of its devices."""
    return in_addon(START_CHECK, otherwise=Message("run `wattloom home check`"))
