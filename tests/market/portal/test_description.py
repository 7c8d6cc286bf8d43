import inspect
from typing import get_origin

from jsonschema import Draft202012Validator

from market.portal.responses import PageResponse
from market.users.user_accounts import Role


def test_every_page_has_its_figures_as_json_and_all_json_is_described(app, browser):
    shown, told = set(), set()
    for rule in app.url_map.iter_rules():
        address = rule.rule.replace("<int:", "<").replace("<", "{").replace(">", "}")
        if get_origin(inspect.signature(app.view_functions[rule.endpoint]).return_annotation) is PageResponse:
            shown.add(f"{address.removesuffix('.json')}.json")
        if address.endswith(".json"):
            told.add(address)
    described = set(browser.get("/openapi.json").json["paths"])
    assert described == shown == told - {"/openapi.json", "/api/v1/openapi.json"}


def test_figures_are_as_described(sign_in, portal):
    day = portal.local(portal.views.bills(portal.town.party("home0001"), 0, 2**40)[0].slot_start_s).date()
    home, staff = sign_in("home0001"), sign_in("", Role.STAFF)
    description = home.get("/openapi.json").json
    for path, operations in description["paths"].items():
        if "{height}" in path or "{trade_id}" in path:  # see test_console.py and test_private_trading.py
            continue
        if "{number}" in path:  # this market has no invoice
            continue
        if path == "/office/other-meters.json":  # only a building's community has this page
            continue
        if path == "/console/history.json":  # it needs a running ledger; see test_key_history.py
            continue
        asked = staff if path.startswith(("/homes", "/console", "/office")) else home
        answer = asked.get(path.format(day=day, month=f"{day:%Y-%m}", name="home0001", organisation="town"))
        assert answer.status_code == 200, path
        [content] = operations["get"]["responses"]["200"]["content"].values()
        Draft202012Validator({**content["schema"], "components": description["components"]}).validate(
            answer.json
        )
