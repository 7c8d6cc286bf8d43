import pytest
from msgspec.structs import replace

from market.households.appliances import RunStage
from market.households.household import Household
from market.portal.notices.due import FINDERS
from market.users.subscriptions import Topic

BARE = Household(home="bare", meter="bare")
DRYER, RUN = "/home/appliances/dryer", "/home/appliances/dryer/run"
FORM = {"minutes": "90 min", "energy_kwh": "1,5", "started_by": "mqtt"}


@pytest.fixture
def browser(sign_in, portal):
    portal.records.put_households([BARE])
    yield sign_in("bare")
    portal.records.forget_plan("bare")  # the town is shared with other tests


def ready_in(portal, hours):
    return {"ready_by": f"{portal.local(int(portal.now_s() + hours * 3_600)):%H:%M}"}


def change_run(portal, **fields):
    [run] = portal.records.appliance_runs(["bare"])["bare"]
    assert portal.records.swap_appliance_run("bare", run, replace(run, **fields))


def test_an_appliance_is_added_pressed_cancelled_and_removed(browser, portal):
    assert browser.post(RUN, data=ready_in(portal, 5)).status_code == 404
    browser.post(DRYER, data=FORM)
    for ending, form in ((RUN, {"cancel": "1"}), (DRYER, FORM), (DRYER, {"remove": "1"})):
        assert (
            "Your agent starts it by"
            in browser.post(RUN, data=ready_in(portal, 5), follow_redirects=True).text
        )
        [run] = browser.get("/home/appliances.json").json["runs"]
        assert run["appliance"] == {"kind": "dryer", "minutes": 90, "energy_kwh": 1.5, "started_by": "mqtt"}
        assert run["ready_by_s"] == (portal.now_s() + 5 * 3_600) // 60 * 60
        browser.post(ending, data=form)
        assert portal.records.appliance_runs(["bare"]) == {"bare": ()}
    assert portal.records.household("bare") == BARE


def test_nonsense_changes_nothing_and_is_explained(browser, portal):
    wrong = [{field: value} for field in FORM for value in ("much", "nan", "-1", "601", "switch.dryer")]
    for each in wrong:
        answer = browser.post(DRYER, data=FORM | each)
        assert (answer.status_code, answer.text.count('role="alert"')) == (422, 1), each
    assert browser.post("/home/appliances/oven", data=FORM).status_code == 404
    assert portal.records.household("bare") == BARE
    browser.post(DRYER, data=FORM)
    assert "cannot be ready before" in browser.post(RUN, data=ready_in(portal, 1)).text
    assert browser.post(RUN, data={"ready_by": "25:00"}).status_code == 422
    assert browser.get("/home/appliances.json").json["runs"] == []


def test_a_second_press_does_not_start_a_running_appliance_again(browser, portal):
    browser.post(DRYER, data=FORM)
    browser.post(RUN, data=ready_in(portal, 2))
    change_run(portal, stage=RunStage.STARTED, start_s=int(portal.now_s()))
    for form in (ready_in(portal, 2), {"cancel": "waiting"}):  # from a page that was loaded before the start
        assert "It has started already" in browser.post(RUN, data=form).text
    assert browser.get("/home/appliances.json").json["runs"][0]["stage"] == "started"
    assert 'value="started">Report that it did not start' in browser.get("/home/appliances").text
    browser.post(RUN, data={"cancel": "started"})
    assert browser.get("/home/appliances.json").json["runs"] == []


def test_page_and_mail_tell_of_a_start_that_may_have_failed(app, browser, portal):
    browser.post(DRYER, data=FORM)
    browser.post(RUN, data=ready_in(portal, 2))
    now_s = int(portal.now_s())
    for fields, sentence, mails in (
        ({"start_s": now_s}, "plans to start it at", 0),
        ({"problem": "<away>"}, "&lt;away&gt;", 0),
        ({"pressed_s": now_s - 9_000, "ready_by_s": now_s}, "will not start it any more", 1),
        ({"stage": RunStage.ALREADY_ON}, "was on already", 1),
        ({"stage": RunStage.UNKNOWN}, "does not repeat it", 1),
    ):
        change_run(portal, **fields)
        assert sentence in browser.get("/home/appliances").text
        with app.test_request_context():
            assert len(list(FINDERS[Topic.SILENCE](portal, "bare", now_s))) == mails


def test_the_utility_takes_no_appliances_of_a_home_whose_agent_runs_at_home(browser, portal):
    portal.records.change_household("bare", own_agent="ab")
    assert "on its own page" in browser.post(DRYER, data=FORM).text
    assert not portal.records.household("bare").appliances
