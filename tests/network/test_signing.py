import pytest

from network.signing import ValidatorHealth, describe_signing


@pytest.mark.parametrize(
    ("signs", "sentence"),
    [
        ("1111", "all 4 sign"),
        ("1110", "3 of 4 sign; one more failure stops the ledger; missing: n3"),
        ("1100", "2 of 4 sign; a block needs 3; missing: n2, n3"),
        ("111110", "5 of 6 sign; one more failure stops the ledger; missing: n5"),
        ("0111111", "6 of 7 sign; 2 more failures stop the ledger; missing: n0"),
        (
            "0" * 12,
            "0 of 12 sign; a block needs 9; missing: n0, n1, n2, n3, n4, n5, n6, n7, n8, n9 and 2 more",
        ),
    ],
)
def test_the_sentence_says_how_many_more_validators_may_fail(signs, sentence):
    validators = [ValidatorHealth(f"n{n}", "a", each == "1", 0, 0, None) for n, each in enumerate(signs)]
    assert str(describe_signing(validators)) == sentence
