"""A visitor follows the demo of two utilities on four validators."""

import re
import shlex
import signal
import subprocess
from contextlib import closing

import pytest

from market.commands.market.example import PASSWORD
from market.storage.agenda import WAITS
from market.storage.folder import Town
from tests.market.portal.demos import BUG, SLOW_SHARING, running_demo
from tests.market.portal.touring import STEPS, check_past, follow_tour, incomplete_duties, skip_to
from tests.market.portal.visitor import sell_in_private, signed_in
from tests.network.waiting import wait_for


@pytest.mark.usefixtures("engine_program")
@pytest.mark.parametrize("kind", ["sharing", "peer-to-peer"])
def test_the_demo_of_two_utilities_bills_a_day_on_four_validators(tmp_path_factory, kind):
    scratch = tmp_path_factory.mktemp("t")
    options = ["--homes", "4", "--past-days", "1", "--engine", "cometbft", "--kind", kind, "--no-quick"]
    with running_demo(scratch, options, last_words="network start", stop=signal.SIGINT) as demo:
        assert [child.name() for child in demo.process.children(recursive=True)].count("cometbft") == 4
        east_url = re.search(r"east has its portal at (\S+),", demo.said)[1]
        for url, family in ((demo.url, "anna"), (east_url, "ben")):
            assert signed_in(url, family, PASSWORD)("/money/day/2026-05-12.json")["quality"] == "signed"
        if kind == "peer-to-peer":
            assert signed_in(demo.url, "staff", PASSWORD)("/console/charters.json")["charters"] == []
            assert signed_in(east_url, "ben", PASSWORD)("/market/trades.json")["automatic"]
            assert incomplete_duties(demo.folder / "north") == incomplete_duties(demo.folder / "east") == []


def cast_vote(stop, page):
    """At the tour's vote, make a key, pass the proposal, and see the new limit."""
    if stop != "Your vote":
        return
    limit = page.inner_text("main .facts b")
    for button in ("Make a voting key", "Vote for it", "Sign as staff"):
        with page.expect_navigation():
            page.get_by_role("button", name=button).click()
    with page.expect_navigation():
        page.locator("#done").get_by_role("link", name="Members").click()
    assert limit in page.locator("#members tr", has_text="east").inner_text()


@pytest.mark.timeout(2_400)
@pytest.mark.usefixtures("engine_program")
def test_a_visitor_follows_the_tour_of_two_utilities_and_stops_a_validator(tmp_path_factory):
    homes, past_days = 6, 2  # a utility with fewer than three homes sends no plan to a joint session
    scratch = tmp_path_factory.mktemp("t")
    options = [*SLOW_SHARING, "--homes", str(homes), "--past-days", str(past_days), "--engine", "cometbft"]
    with running_demo(
        scratch, options, last_words="network start", stop=signal.SIGINT, later_fault=BUG
    ) as demo:
        north, east = demo.url, re.search(r"east has its portal at (\S+),", demo.said)[1]
        assert [each.name() for each in demo.process.children(recursive=True)].count("cometbft") == 4
        due = re.search(
            r"and traded energy, (?:so (\w+) owes \w+ (\S+) EUR for (\S+);|but no statement)", demo.said
        )
        stage = sell_in_private(signed_in(north, "anna", PASSWORD), demo.said)
        skip_to(signed_in(north, "staff", PASSWORD), "session")  # anna's button leads to her trade's bill
        check_past(north, "anna", homes=homes // 2, past_days=past_days)
        check_past(east, "ben", homes=homes // 2, past_days=past_days)
        assert follow_tour(north, cast_vote) == [*STEPS[:7], "utilities", *STEPS[7:]]
        wait_for(lambda: stage() in ("held", "delivered", "paid"), "east's neighbour has put the money aside")

        console = signed_in(north, "staff", PASSWORD)
        if due[1]:
            [statement] = console(f"/console/utilities.json?month={due[3]}")["statements"]
            assert statement["due_cents"] == round(100 * float(due[2])) * (1 if due[1] == "east" else -1)
        [charter] = console("/console/charters.json")["charters"]
        assert charter["charter"]["state"] == "in-force"
        shared = re.search(r"with the other utility's homes: \S+(/money/day/\S+)", demo.said)[1]
        assert signed_in(north, "anna", PASSWORD)(f"{shared}.json")["to_other_utilities_wh"] > 0
        assert signed_in(east, "ben", PASSWORD)(f"{shared}.json")["from_other_utilities_wh"] > 0
        ours, theirs = (
            each("/console/utilities.json?month=2026-05")
            for each in (console, signed_in(east, "staff", PASSWORD))
        )
        assert ours["is_final"]
        assert ours["statements"][0]["due_cents"] == -theirs["statements"][0]["due_cents"] != 0

        subprocess.run(shlex.split(re.search(".* network stop .*", demo.said)[0]), check=True)
        stopped_s = console("/console/network.json")["chain"]["block_time_s"]

        def is_missed():
            chain = console("/console/network.json")["chain"]
            return [each["node"] for each in chain["validators"] if each["is_down"]] == ["north-1"]

        wait_for(is_missed, "the console shows the validator as down")
        for name in ("north", "east"):
            with closing(Town(demo.folder / name).records()) as records:
                wait_for(
                    lambda: (last := records.last_entry()).at_s > stopped_s and last.outcome != WAITS,
                    f"{name} does its next duty",
                )
