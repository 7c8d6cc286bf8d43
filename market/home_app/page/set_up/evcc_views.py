"""The set-up of a battery that evcc steers: first evcc's address, then the battery's sizes."""

from typing import Final

from flask import Blueprint
from flask.typing import ResponseReturnValue

from market.agents.ports import DeviceError
from market.devices.evcc_link import NO_CONTROL, Evcc
from market.devices.home_assistant.setup import SetupQuestion
from market.devices.settings import EvccSettings
from market.home_app import evcc
from market.home_app.addon.home import Stage
from market.home_app.page.set_up.steps import answers, onward, page, the_home
from market.home_app.page.set_up.wording import local_number, question_text, with_label
from market.home_app.reserve import RESERVE, proposed_percent, reserve_share
from market.portal.language import gettext
from market.typed_numbers import as_number
from wattloom.form import WrongField
from wattloom.messages import message_of

TEMPLATE: Final = "set_up_evcc.html"
SIZES: Final = ("capacity_kwh", "power_kw")

bp = Blueprint("evcc", __name__)


@bp.get("/set-up/evcc", endpoint="show")
def address_form() -> ResponseReturnValue:
    """Ask for evcc's address."""
    if the_home().stage is not Stage.PICK_DEVICES:
        return onward()
    devices = the_home().require_draft().devices
    return page(template=TEMPLATE, given={"url": devices.evcc.url if devices and devices.evcc else ""})


@bp.post("/set-up/evcc")
def link() -> ResponseReturnValue:
    """Find the battery in evcc and ask for its sizes. When the family submits them, finish the set-up."""
    home = the_home()
    given = answers()
    if home.stage is not Stage.PICK_DEVICES:
        return onward()
    draft = home.require_draft()
    url = given.get("url", "")
    try:
        settings = EvccSettings(url=(url if "://" in url else f"http://{url}").rstrip("/"))
        state, _, found = Evcc(settings, home.folder.path).state()
    except (WrongField, DeviceError) as error:
        problem = gettext(
            "evcc does not answer at this address as expected. Check the address, and try again."
        )
        return page(
            problem, error.what if isinstance(error, WrongField) else message_of(error), template=TEMPLATE
        ), 422
    if not found.is_controllable:
        detail = NO_CONTROL if found.devices else ""
        return page(gettext("evcc has no battery that it can steer."), detail, template=TEMPLATE), 422
    values = evcc.proposed_values(found, draft.battery)
    proposed = {f"battery.{name}": f"{values[name]:g}" if name in values else "" for name in SIZES}
    proposed[RESERVE] = proposed_percent(draft.battery)
    fields = {name: question_text(SetupQuestion(name=name, text="")) for name in proposed}
    if "save" not in given:
        proposed = {name: local_number(text) for name, text in proposed.items()}
        return page(template=TEMPLATE, fields=fields, given=proposed | {"url": settings.url})
    try:
        values |= {name: as_number(given.get(f"battery.{name}", "")) for name in SIZES}
        battery = evcc.battery_of(values | {"reserve_share": reserve_share(given.get(RESERVE, ""))})
    except WrongField as wrong:
        return page(
            gettext("These answers do not fit together."), with_label(wrong), template=TEMPLATE, fields=fields
        ), 422
    home.put_linked(evcc.linked_to_evcc(draft, settings, battery, has_sun=bool(state.pv)))
    home.take_over()
    return onward()
