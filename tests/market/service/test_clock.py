from tests.market.service.town import FIRST, make_town, opened, start_s


async def test_a_replay_goes_on_from_its_ledgers_time_which_may_be_ahead_of_the_journal(tmp_path):
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        await market.clock.wait_until(start_s(FIRST))
    async with opened(town) as market:
        assert market.clock.seconds() >= start_s(FIRST)
