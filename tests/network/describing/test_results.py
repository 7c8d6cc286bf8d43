import pytest

from network.describing.results import readable, show_result


@pytest.mark.parametrize(
    ("name", "value", "told"),
    [
        ("amount_nano", 5_000_000_000, ("amount", "5.00")),
        ("amount_nano", -1, ("amount", "-0.000000001")),
        ("price_nano_per_wh", 200_000, ("price", "0.20 per kWh")),
        ("energy_wh", 1_500, ("energy", "1.50 kWh")),
        ("slot_start_s", 1_798_761_600, ("slot_start", "2027-01-01 00:00:00 UTC")),
        ("epoch_s", 86_400, ("epoch", "86400 s")),
        ("far_s", 2**63, ("far", f"{2**63} s")),
        ("surplus_wh", [1_000, 2_000], ("surplus", "1.00 kWh, 2.00 kWh")),
        ("approve", True, ("approve", "True")),
        ("terms", {"side": "buy", "energy_wh": 1_000}, ("terms", "side buy; energy 1.00 kWh")),
        ("sharing", None, ("sharing", "-")),
    ],
)
def test_values_are_shown_in_units_that_people_read(name, value, told):
    assert readable(name, value) == told


def test_a_result_without_facts_is_shown_in_a_word(capsys):
    show_result({"items": [], "bookmark": ""}, empty="nothing")
    assert capsys.readouterr().out == "nothing\n"
