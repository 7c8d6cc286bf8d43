"""Commands and checks tell a read model that is missing or behind from a market without bills."""

import asyncio
import json
from datetime import timedelta

from market.service.health.checks import town_checks
from market.service.run import run
from market.service.views import keeping_views
from market.storage.agenda import Duty
from tests.market.service.town import FIRST, make_town, opened, start_s, write_readings
from tests.releases.shell import attempt

DAY = timedelta(days=1)


async def bill(market, day):
    write_readings(market.town.inbox / f"{day}.csv", day)
    await run(market, until_s=start_s(day + DAY) + 9 * 3_600, only=lambda each: each.duty is Duty.BILL)


async def follow(market):
    async with keeping_views(market) as keeper:
        await keeper.caught_up()


async def test_bills_and_status_say_when_the_read_model_is_missing_or_behind(tmp_path):
    town = make_town(tmp_path / "town")

    def bills(*options: str):
        return attempt("market bills", town.path, *options)

    async def checks():
        return {each.key: each for each in await asyncio.to_thread(town_checks, town)}

    assert "has no bills yet" in bills().stderr
    async with opened(town) as market:
        await bill(market, FIRST)
        await follow(market)
        assert (bills().exit_code, bills().stderr) == (0, "")

        await bill(market, FIRST + DAY)
        behind, found = bills("--json"), await checks()
        assert [each["days"] for each in json.loads(behind.stdout)] == [1, 1]
        assert "amounts may be incomplete" in behind.stderr
        assert found["market.views"].state == "warning"
        assert "market.bills" not in found
        assert f"lacks bills up to {FIRST + DAY}" in found["market.views"].sentence
        assert "the read model is behind" in bills("--month", "2024-07").stderr

        for file in town.path.glob("views.db*"):
            file.unlink()
        for options in ((), ("--home", "ann")):
            missing = bills(*options)
            assert missing.exit_code == 1
            assert "the read model is missing" in missing.stderr
        assert (await checks())["market.views"].sentence == "the read model is missing or empty"

        await follow(market)
        whole = bills("--json")
        assert [each["days"] for each in json.loads(whole.stdout)] == [2, 2]
        assert whole.stderr == ""
        assert (await checks())["market.views"].state == "ok"

    (town.path / "records.db").write_text("damaged" * 1_000)
    unsure = bills()
    assert unsure.exit_code == 0
    assert "unknown whether the read model is up to date" in unsure.stderr
