"""A visitor follows the tour and trades in the demo of one utility."""

import json
import re
import signal
from functools import partial

import pytest

from market.commands.market.example import PASSWORD
from market.homes.batch.compiled import cache_of_sources
from market.storage.folder import Town
from tests.market.portal.demos import SLOW_SHARING, running_demo
from tests.market.portal.mail_server import named_mail_server
from tests.market.portal.touring import STEPS, check_past, follow_tour, incomplete_duties, skip_to_own_bill
from tests.market.portal.visitor import (
    buy_from_public_offer,
    place_suggested_order,
    sell_by_public_offer,
    sell_in_private,
    signed_in,
)
from tests.network.waiting import wait_for
from tests.releases.shell import attempt
from wattloom.ports import free_ports


@pytest.mark.long
def test_a_visitor_follows_the_tour_of_the_solo_demo(tmp_path_factory):
    """The tour is that of a second start, which has copied its past from the first."""
    start = partial(
        running_demo,
        tmp_path_factory.mktemp("t"),
        SLOW_SHARING,
        last_words="sell energy in private",
        stop=signal.SIGTERM,
        port=free_ports(1)[0],
        WATTLOOM_DEMO_CACHE="1",
        XDG_CACHE_HOME=str(tmp_path_factory.mktemp("cache")),
        NUMBA_CACHE_DIR=str(cache_of_sources().parent),
    )
    with start() as first:
        assert "copied from the cache" not in first.said
        anna = signed_in(first.url, "anna", PASSWORD)
        first_billed = anna("/money/day/2026-06-01.json")["billed"]
        sell_in_private(anna, first.said)  # the next start must not have this trade
    with start() as demo:
        assert "the past is copied from the cache" in demo.said
        assert "the past is replayed" not in demo.said
        assert "sign in as anna" in demo.said
        anna = signed_in(demo.url, "anna", PASSWORD)
        assert anna("/money/day/2026-06-01.json")["billed"] == first_billed
        [sale] = anna("/market/private.json")["desk"]["trades"]
        assert sale["stage"] == "paid"
        stage = buy_from_public_offer(anna)
        wait_for(lambda: stage() in ("held", "delivered", "paid"), "the neighbour has confirmed the purchase")
        assert signed_in(demo.url, "robin", PASSWORD)("/today.json")["curve"]["is_cooling"]
        assert "sign in as staff" in demo.said
        check_past(demo.url, "anna", homes=10, past_days=7)
        refused = str(signed_in(demo.url, "staff", PASSWORD)("/console/explorer.json?refused=1"))
        assert not re.search("ALREADY_EXISTS|TERM_TOO_EARLY", refused), refused
        assert follow_tour(demo.url) == STEPS
        told = json.loads(attempt("market status --json", demo.folder).stdout)
        assert told["service"] == "runs"
        assert [each for each in told["checks"] if each["state"] == "failing"] == []

        day = skip_to_own_bill(anna)
        assert day > "2026-06-01"
        assert anna(f"/money/day/{day}.json")["day"] == day
        saving = anna("/today.json")["saving"]
        assert (saving["bought_wh"], saving["sold_wh"]) == (0, 0), "the demo has ordered nothing for her"


@pytest.mark.long
def test_a_visitor_trades_in_the_peer_to_peer_demo_and_their_agent_then_stops(tmp_path_factory):
    options = ["--no-quick", "--homes", "4", "--past-days", "2"]
    with running_demo(
        tmp_path_factory.mktemp("t"), options, last_words="sell energy in private", stop=signal.SIGTERM
    ) as demo:
        assert incomplete_duties(demo.folder) == []
        anna = signed_in(demo.url, "anna", PASSWORD)
        assert anna("/money/day/2026-06-01.json")["trading_gain_nano"] > 0
        assert "Last clearing price" in anna("/market")
        later_s = anna("/market.json")["comparison"]["slot_start_s"] + 1_800
        stage = sell_by_public_offer(anna, slot=later_s)
        compared = place_suggested_order(anna)
        assert compared["ways"][0]["is_likely"]
        wait_for(lambda: stage() in ("held", "delivered", "paid"), "the neighbour has put the money aside")
        wait_for(lambda: anna("/market/private.json")["desk"]["on_offer"], "a neighbour's agent has an offer")
        check_past(demo.url, "anna", homes=4, past_days=2)
        assert follow_tour(demo.url) == STEPS
        assert not re.search(r"\bshar(e|ed|ing)<|share and", anna("/demo").replace('class="shared"', ""))

        skip_to_own_bill(anna)
        trades = anna("/market/trades.json")
        [order] = trades["orders"]["orders"]
        assert order["traded_wh"] > 0
        assert stage() == "paid"
        last_by_agent_s = max(start_s for each in trades["automatic"] for start_s in each["starts_s"])
        assert last_by_agent_s < compared["slot_start_s"]
        rows = anna("/market/trades").count(">Traded automatically<")
        assert 3 <= rows <= 6, "one row for each day and direction"

        with named_mail_server(Town(demo.folder), tmp_path_factory.mktemp("mail")) as inbox:
            anna("/account/details/email", email="new@example.org", password=PASSWORD)
            anna("/account/details/email/confirm", code=inbox.link().partition("code=")[2])
            anna("/account/details/bank", iban="AT611904300234573201", mandate="1", password=PASSWORD)
            staff = signed_in(demo.url, "staff", PASSWORD)
            [request] = staff("/office/approvals.json")["requests"]
            staff(f"/office/approvals/{request['number']}", decision="approved")
            wait_for(lambda: any("3201" in each.get_content() for each in inbox), "the notice of the IBAN")
