"""The card on which a family at home lets its agent learn the house."""

import dataclasses

from msgspec.structs import replace

from market.home_app.store import LEARNS_HOUSE, HomeStore
from tests.market.home_app.page.family import HOUSEHOLD, Family


def test_learning_is_turned_on_at_the_page_and_stays_on_after_a_restart(tmp_path):
    family, store = Family(), HomeStore(tmp_path / "home.db", HOUSEHOLD)
    family.source = dataclasses.replace(
        family.source, store=store, set_learning=lambda is_on: store.put_note(LEARNS_HOUSE, is_on)
    )
    browser = family.browser()
    assert "Learn my house" in browser.get("/today").text
    assert browser.post("/today/house", data={"learn": "perhaps"}).status_code == 422
    assert (
        "begins to learn" in browser.post("/today/house", data={"learn": "yes"}, follow_redirects=True).text
    )
    assert HomeStore(tmp_path / "home.db", HOUSEHOLD).household("ours").has_house_to_learn
    browser.post("/today/house", data={"learn": "no"})
    assert store.household("ours") == HOUSEHOLD


def test_a_home_without_a_heat_pump_has_no_house_to_learn():
    browser = Family(replace(HOUSEHOLD, heat_pump=None)).browser()
    assert "Your house" not in browser.get("/today").text
    assert browser.post("/today/house", data={"learn": "yes"}).status_code == 404
