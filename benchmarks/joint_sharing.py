"""What sharing alone saves in a joint community: `python -m benchmarks.joint_sharing HOMES.csv`.

The homes have no batteries and make no plans. The contract's arithmetic bills their measured energy, at one
utility, in two separate markets, and jointly. Amounts are without VAT.
"""

import json
import tempfile
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from pathlib import Path
from typing import Annotated, Final

import numpy as np
import typer
from msgspec.structs import asdict, replace

from chaincode.metering.billing import NO_TRADE, Billing, HomeEnergy, sums_of
from chaincode.metering.joint_sharing import NetPosition, joint_sums, match, rest_wh, totals_of
from chaincode.metering.records import Period
from market.billing.bills.key import SharingKey, make_period
from market.local_time import day_start_s
from market.simulation.replay.town import EXAMPLE_TARIFF, assume_tariff
from market.simulation.sample_homes.billed_energy import alone
from market.simulation.sample_homes.measurements import MeasuredDays, read_homes
from market.tariffs.files import read_tariff
from market.tariffs.tariff import Tariff
from market.units import NANO

ENERGY_NANO_PER_WH: Final = 60_000
"""The charter's price of energy; it affects only the debts."""


def period_of(name: str, tariff: Tariff, day: date, slot_s: int) -> Period:
    """Return a day's period as a new market opens it."""
    opened = make_period(tariff, SharingKey(), first=day, days=1, slot_s=slot_s, organisation=name)
    terms = {field: value for field, value in asdict(opened).items() if field != "gain_cap"}
    period = Period(organisation=name, utility=f"{name}.utility", **terms)
    return replace(
        period, by_meter=True, sharing=opened.sharing and replace(opened.sharing, community_price=True)
    )


def savings(
    measured: MeasuredDays, groups: Mapping[str, Sequence[int]], tariffs: Mapping[str, Tariff]
) -> dict[str, object]:
    """Return what the homes save against their tariffs, and what each utility gives up by the charter."""
    metered_wh = [alone(measured, each).metered_wh for each in measured.homes]
    separate, joint = (np.zeros(len(metered_wh), dtype=np.int64) for _ in range(2))
    owes_nano = dict.fromkeys(groups, 0)
    for day in (measured.day + timedelta(days=more) for more in range(measured.days)):
        periods = {name: period_of(name, tariffs[name], day, measured.slot_s) for name in groups}
        first = (day_start_s(day, measured.zone) - measured.slot_start_s) // measured.slot_s
        slots = next(iter(periods.values())).slots
        homes = [
            HomeEnergy("", row[first : first + slots].tolist(), [NO_TRADE] * slots) for row in metered_wh
        ]
        sums = {name: sums_of(periods[name], [homes[at] for at in own]) for name, own in groups.items()}
        rests = {name: NetPosition(periods[name], rest_wh(sums[name])) for name in groups}
        flows = match(rests, energy_nano_per_wh=ENERGY_NANO_PER_WH)
        for flow in flows:
            owes_nano[flow.buyer] += totals_of(flow).owed_nano
            owes_nano[flow.seller] -= totals_of(flow).owed_nano
        for name, own in groups.items():
            matched = replace(sums[name], joint=joint_sums(flows, name, sums[name]))
            for saved, billing in (
                (separate, Billing(periods[name], sums[name])),
                (joint, Billing(periods[name], matched)),
            ):
                saved[list(own)] += [sum(slot.rebate_nano for slot in billing.slots(homes[at])) for at in own]
    further = joint - separate
    return {
        "saved_separately": round(int(separate.sum()) / NANO, 2),
        "saved_jointly": round(int(joint.sum()) / NANO, 2),
        "least_gain_of_a_home": round(int(further.min()) / NANO, 2),
        "utilities_give_up": {
            name: round((int(further[list(own)].sum()) + owes_nano[name]) / NANO, 2)
            for name, own in groups.items()
        },
    }


def main(
    data: Annotated[Path, typer.Argument(help="Meter file.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days.")] = 22,
    second_tariff: Annotated[str, typer.Option(help="Tariff of the second utility.")] = str(EXAMPLE_TARIFF),
) -> None:
    """Print a line of JSON for one utility, for the homes in halves, and for the homes dealt out by turns."""
    measured = read_homes(data, days=days, leave_out_gaps=True)
    tariffs = {}
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        for name, source in (("north", str(EXAMPLE_TARIFF)), ("east", second_tariff)):
            assume_tariff(
                source,
                file := Path(scratch, f"{name}.yaml"),
                measured.day,
                str(measured.zone).removeprefix("UTC"),
            )
            tariffs[name] = read_tariff(str(file))
    homes = range(len(measured.homes))
    splits = {
        "one utility": {"north": homes},
        "halves": {"north": homes[: len(homes) // 2], "east": homes[len(homes) // 2 :]},
        "by turns": {"north": homes[::2], "east": homes[1::2]},
    }
    for split, groups in splits.items():
        print(json.dumps({"split": split} | savings(measured, groups, tariffs)), flush=True)


if __name__ == "__main__":
    typer.run(main)
