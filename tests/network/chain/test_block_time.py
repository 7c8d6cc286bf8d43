"""Fewer than a third of the validators cannot choose a block's time."""

from types import SimpleNamespace

from chaincode.governance.consensus import voting_power
from network.chain.validators import Flag, Validator, ValidatorSet, median_time

HONEST_S = 1_000


def can_be_set(size, power):
    """Tell whether the most validators that may be faulty decide the time of any valid commit."""
    validators = ValidatorSet.of(Validator(bytes([number]) * 32, power) for number in range(size))
    faulty = (size - 1) // 3
    for signers in range(2 * size // 3 + 1, size + 1):
        for wanted_s in (1, 10**9):
            times_s = [wanted_s] * faulty + [HONEST_S] * (signers - faulty)
            votes = [
                SimpleNamespace(timestamp=time_s, validator_address=validator.address, flag=Flag.COMMIT)
                for time_s, validator in zip(times_s, validators.validators, strict=False)
            ]
            if median_time(SimpleNamespace(signatures=votes), validators) != HONEST_S:
                return True
    return False


def test_the_power_of_rules_5_closes_the_gap_for_4_to_20_validators():
    assert [size for size in range(4, 21) if can_be_set(size, voting_power(4))] == [4, 7, 10, 13, 16, 19]
    assert [size for size in range(4, 21) if can_be_set(size, voting_power(5))] == []
