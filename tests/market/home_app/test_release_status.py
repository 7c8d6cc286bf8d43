"""What `wattloom home status` says of a release that is older than its ledger."""

from market.home_app.status import HomeStatus, LastStep, in_words


def lines(**release):
    step = LastStep(
        at_s=0,
        written_s=0,
        dry_run=False,
        doing="",
        telemetry=None,
        set_points=None,
        faults=[],
        page_url="",
        **release,
    )
    names = dict.fromkeys(("home", "portal", "time_zone", "tariff", "currency"), "UTC")
    return in_words(HomeStatus(**names, is_running=True, last_step=step, bills=[]))


def test_newer_rules_are_a_note_and_an_agent_that_is_too_old_does_not_just_run():
    assert "release" not in lines()
    newer = lines(release="the ledger has rules 9")
    assert (newer["release"], newer["agent"]) == ("the ledger has rules 9", lines()["agent"])
    assert lines(release="too old", is_too_old=True)["agent"].startswith("runs, but is too old")
