"""One story of members who do what they may and what they may not, the same on each engine."""

from tests.conformance import scenario
from tests.conformance.coverage import Exercised
from tests.conformance.ledgers import ON_COMETBFT, ON_SOLO, solo
from tests.conformance.town import Town


def play(ledger, exercised):
    """Play the story in a town of its own and return what it came to."""
    town = Town(ledger, exercised, label="z-story")
    try:
        return scenario.play(town)
    finally:
        town.close()


@ON_SOLO
def test_the_scenario_emits_settlement_and_revocation_events(ledger, exercised):
    names = [step[0] for step in play(ledger, exercised)]
    assert {"settled", "client_revoked"} <= set(names)
    assert len(names) > scenario.RANDOM_STEPS


@ON_COMETBFT
def test_a_network_comes_to_the_same_story_as_a_solo_ledger(ledger, exercised, tmp_path):
    with solo(tmp_path) as alone, alone.client() as client:
        expected = play(alone, Exercised.of(client.describe()))
    for step, same in zip(play(ledger, exercised), expected, strict=True):
        assert step == same
