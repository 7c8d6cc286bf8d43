"""What a visitor of `make serve` does, by plain HTTP."""

import json
import re
import time
from http.cookiejar import CookieJar
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, build_opener

from market.simulation.replay.prepared_trades import SALE_ID
from tests.network.waiting import TIMEOUT_S, wait_for


def signed_in(url, name, password):
    """Return a function that gets a portal's page or JSON, or posts a form."""
    browser = build_opener(HTTPCookieProcessor(CookieJar()))

    def visit(page, **form):
        with browser.open(f"{url}{page}", urlencode(form).encode() or None, TIMEOUT_S) as answer:
            return json.load(answer) if ".json" in page else answer.read().decode()

    visit("/sign-in", name=name, password=password)
    return visit


def sell_in_private(visit, said, *, choice=-1):
    """Follow the printed link, and offer energy for one of the form's times; return a reader of the stage."""
    link, code = re.search(r"(/market/private/new\?side=sell&code=([^&\s]+)\S*)", said).groups()
    form = visit(link)
    assert 'value="sell" checked' in form
    assert "This code came with the name Robin." in form
    nonce, start = (
        re.search('name="nonce" value="(.+?)"', form)[1],
        re.findall(r'value="(\d{10})"', form)[choice],
    )
    terms = {"side": "sell", "energy_kwh": "0.2", "price_ct": "15", "start": start, "minutes": "60"}
    visit("/market/private/new", code=code, nonce=nonce, **terms)
    return _stage_reader(visit)


def sell_as_suggested(visit):
    """Send the tour's offer to the neighbour with the form's own values; return a reader of the stage."""
    links = (link for step in visit("/demo.json")["steps"] for link in step["links"])
    form = visit(next(link["path"] for link in links if link["label"] == "Sell to Robin"))
    terms = {"side": "sell"}
    for name in ("code", "nonce", "energy_kwh", "price_ct"):
        terms[name] = re.search(f'name="{name}"[^>]* value="([^"]+)"', form)[1]
    for name in ("start", "minutes"):
        terms[name] = re.search(rf'(?s)name="{name}".*?value="(\d+)"[^>]* selected', form)[1]
    visit("/market/private/new", **terms)
    return _stage_reader(visit)


def buy_from_public_offer(visit):
    """Wait for a public offer, and ask for all of it at its price; return a reader of the stage."""
    *_, offer = wait_for(
        lambda: time.sleep(0.5) or visit("/market/private.json")["desk"]["on_offer"], "a neighbour's offer"
    )
    terms = {"energy_kwh": offer["unsold_wh"] / 1_000, "price_ct": offer["price_nano_per_wh"] / 10_000}
    visit(f"/market/private/new?offer={offer['offer_id']}", **terms)
    return _stage_reader(visit)


def place_suggested_order(visit, **wish):
    """Order what Market suggests, and confirm it; return Market's comparison of the ways."""
    compared = visit(f"/market.json?{urlencode(wish)}")["comparison"]
    terms = {"side": compared["side"], "slot": compared["slot_start_s"]}
    asked = visit("/market/orders", **terms, energy_kwh=compared["energy_wh"] / 1_000, suggested="yes")
    fields = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', asked)
    assert "Your order is placed." in visit("/market/orders", **dict(fields))
    return compared


def sell_by_public_offer(visit, **wish):
    """Publish the offer that Market suggests, and accept a buyer's proposal; return a reader of the stage."""
    compared = visit(f"/market.json?{urlencode(wish | {'side': 'sell'})}")["comparison"]
    [way] = (each for each in compared["ways"] if each["kind"] == "publish")
    terms = {"energy_kwh": way["energy_wh"] / 1_000, "price_ct": way["price_nano_per_wh"] / 10_000}
    visit("/market/private/publish", start=compared["slot_start_s"], minutes=30, **terms)

    def sales():
        time.sleep(0.5)
        return [each for each in visit("/market/private.json")["desk"]["trades"] if each["is_from_offer"]]

    [sale] = wait_for(sales, "a neighbour wants to buy")
    visit(f"/market/private/trades/{sale['trade_id']}", action="accept", answers=sale["answers"])
    return lambda: sales()[0]["stage"]


def _stage_reader(visit):
    def stage():
        time.sleep(0.5)  # a page a moment would slow the market down
        trades = visit("/market/private.json")["desk"]["trades"]
        [trade] = (each for each in trades if each["trade_id"] != SALE_ID)
        return trade["stage"]

    return stage
