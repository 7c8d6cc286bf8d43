"""Tell a meter's registers (import and export) from the values behind it (consumption and generation).

Each pair gives the home's net energy. A mixed pair is wrong by the solar energy that the home uses itself.
"""

from collections.abc import Sequence
from functools import reduce
from typing import Final, NamedTuple

import numpy as np

from market.homes.checks import FloatArray
from market.meter_files.columns import Channel
from market.meter_files.curves.double_counts import TOLERANCE, at_same_times
from market.meter_files.curves.recording import RawSeries, Recording, read_options
from market.meter_files.meter_table.vocabulary import Name, read_name
from wattloom.messages import Message, join_messages

IDLE_SHARE: Final = 0.1
"""Import has stopped if it is below this share of its mean."""
MAX_IMPORT_PER_CONSUMPTION: Final = 1.25
"""Import can exceed consumption by the losses of a battery. Much more is not the same home's."""
SURPLUS_SLOPES: Final = (-1.4, -0.6)
"""A surplus falls by 1 kWh for each further kWh of consumption; clouds blur this."""
FEWEST_STEPS: Final = 20


class Sides(NamedTuple):
    """A home's series, divided into the registers of its meter and the values behind the meter."""

    registers: list[RawSeries]
    behind: list[RawSeries]

    def is_balanced(self) -> bool:
        """Tell whether import less export equals consumption less generation in each interval."""
        series = [*self.registers, *self.behind]
        energies_kwh = at_same_times(*series)
        signs = [1 if raw.channel is Channel.LOAD else -1 for raw in series]
        nets_kwh = [sign * kwh for sign, kwh in zip(signs, energies_kwh, strict=True)]
        count = len(self.registers)
        difference_kwh = np.abs(reduce(np.add, nets_kwh[:count]) - reduce(np.add, nets_kwh[count:])).sum()
        return bool(difference_kwh < TOLERANCE * sum(kwh.sum() for kwh in energies_kwh[:count]))

    def answers(self) -> list[Message]:
        """Return an answer for each side that has both directions, which ignores the whole other side."""
        found = []
        if len(self.registers) == 2:
            found.append(Message("%(option)s to read import and export", option=_ignoring(self.behind)))
        if len(self.behind) == 2:
            found.append(
                Message("%(option)s to read consumption and generation", option=_ignoring(self.registers))
            )
        return found


def _ignoring(series: Sequence[RawSeries]) -> str:
    return " ".join(read_options(raw.label, "ignore")[0] for raw in series)


def is_register(raw: RawSeries) -> bool:
    """Tell whether the file or the user says that a series is measured at the grid connection."""
    if raw.name is None:  # the grid operators' standard formats hold only registers
        return True
    return raw.name.grid or raw.name.at_meter or read_name(raw.column).grid or read_name(raw.kind).grid


def sides_of(series: Sequence[RawSeries]) -> Sides | None:
    """Divide three or four series of a home; None unless they look like both sides of one meter."""
    uses = [raw for raw in series if raw.channel is Channel.LOAD]
    generations = [raw for raw in series if raw.channel is Channel.PV]
    if sorted((len(uses), len(generations))) not in ([1, 2], [2, 2]) or not all(map(_is_whole, series)):
        return None
    sides = Sides([], [])
    for rivals in (uses, generations):
        if len(rivals) == 1:
            continue
        sums_kwh = dict(zip(map(id, rivals), map(np.sum, at_same_times(*rivals)), strict=True))
        register, behind = sorted(rivals, key=lambda raw: (not is_register(raw), sums_kwh[id(raw)]))
        is_within = 0 < sums_kwh[id(behind)] * MAX_IMPORT_PER_CONSUMPTION >= sums_kwh[id(register)]
        is_idle = sums_kwh[id(behind)] == sums_kwh[id(register)] == 0 and len(series) == 4
        if is_register(behind) or not (is_within or is_idle):
            return None
        sides.registers.append(register)
        sides.behind.append(behind)
    if len(series) == 4:
        return sides if any(map(is_register, series)) or sides.is_balanced() else None
    if not is_register(sides.registers[0]):
        return None
    if len(uses) == 1:
        single, is_at_meter = uses[0], _stops_in_the_sun(*at_same_times(uses[0], sides.registers[0]))
    else:
        single, is_at_meter = (
            generations[0],
            not _coincide(*at_same_times(sides.registers[0], generations[0])),
        )
    (sides.registers if is_at_meter or is_register(single) else sides.behind).append(single)
    return sides


def warn_of_mixed_sides(recording: Recording, series: Sequence[RawSeries]) -> None:
    """Warn if one direction of a home is read from a register, and the other from behind the meter."""
    uses = [raw for raw in series if raw.channel is Channel.LOAD]
    generations = [raw for raw in series if raw.channel is Channel.PV]
    if not uses or not generations or any(raw.name and raw.name.net for raw in series):
        return
    use, generation = uses[0], generations[0]
    if not is_register(generation):
        register, behind, role = use, generation, "generation"
        ignored = _ignored(recording, Channel.PV, grid=True) or _ignored(recording, Channel.LOAD, grid=False)
        is_mixed = _is_import_beside_generation(use, generation, has_other_side=bool(ignored))
    elif not is_register(use):
        register, behind, role = generation, use, "use"
        ignored = _ignored(recording, Channel.LOAD, grid=True) or _ignored(recording, Channel.PV, grid=False)
        is_mixed = _is_consumption_beside_export(use, generation, has_other_side=bool(ignored))
    else:
        return
    if not is_mixed:
        return
    problem = Message(
        "%(home)s: %(register)s is a grid register, but %(other)s seems to be behind the meter; the solar "
        "energy that the home uses itself would be counted wrongly",
        home=use.home,
        register=register.subject,
        other=behind.subject,
    )
    remedy = Message("use a file with import and export, or with consumption and generation")
    if ignored:
        replaced = register if read_name(ignored).channel is register.channel else behind
        remedy = Message(
            "read %(ignored)s in place of %(replaced)s", ignored=ignored, replaced=replaced.label
        )
    option = read_options(behind.label, f"{role}, register")[0]
    text = join_messages([problem, remedy])
    advice = Message("if both are registers, give %(option)s", option=option)
    recording.findings.warn(text, home=use.home, advice=advice)


def _is_import_beside_generation(use: RawSeries, generation: RawSeries, *, has_other_side: bool) -> bool:
    """Tell whether a home's use is its import, while its generation includes what the home uses itself."""
    is_named_so = is_register(use) and read_name(generation.label).channel is Channel.PV
    if not (has_other_side or is_named_so):
        return False
    energies_kwh = at_same_times(use, generation)
    is_import = (has_other_side and is_register(use)) or _stops_in_the_sun(*energies_kwh)
    return is_import and _coincide(*energies_kwh)


def _is_consumption_beside_export(use: RawSeries, generation: RawSeries, *, has_other_side: bool) -> bool:
    """Tell whether a home's use includes its own solar energy, while its generation is only the surplus."""
    energies_kwh = at_same_times(use, generation)
    if not _coincide(*energies_kwh) or _stops_in_the_sun(*energies_kwh):
        return False
    # A home that sells all its power also imports in the sun, but its export does not depend on its use.
    return has_other_side or _falls_as_use_rises(*energies_kwh)


def _ignored(recording: Recording, channel: Channel, *, grid: bool) -> str:
    """Return the name of a column or kind of row on one side of the meter that the user ignores, if any."""
    for text in recording.ignored_names:
        name = read_name(text)
        if name.channel is channel and name.grid == grid and not (name.device or name.other or name.net):
            return text
    return ""


def _is_whole(raw: RawSeries) -> bool:
    """Tell whether a series is neither a tariff or phase, nor an appliance, nor a net value."""
    name = raw.name or Name()
    is_part = any(family != "described" for family, _ in name.register)
    return not (is_part or name.device or name.net or raw.fault)


def _stops_in_the_sun(use_kwh: FloatArray, generation_kwh: FloatArray) -> bool:
    """Tell whether use stops while generation is at its highest, as import does."""
    if not generation_kwh.any():
        return False
    is_sunny = generation_kwh >= np.quantile(generation_kwh[generation_kwh > 0], 0.75)
    return bool(np.median(use_kwh[is_sunny]) < IDLE_SHARE * use_kwh.mean())


def _coincide(use_kwh: FloatArray, generation_kwh: FloatArray) -> bool:
    """Tell whether use and generation occur in the same intervals, which netted registers never do."""
    return bool(np.minimum(use_kwh, generation_kwh).any())


def _falls_as_use_rises(use_kwh: FloatArray, export_kwh: FloatArray) -> bool:
    """Tell whether export falls by about as much as use rises from one interval to the next."""
    has_both = (use_kwh > 0) & (export_kwh > 0)
    is_compared = has_both[1:] & has_both[:-1]
    use_steps_kwh = np.diff(use_kwh)[is_compared]
    export_steps_kwh = np.diff(export_kwh)[is_compared]
    if use_steps_kwh.size < FEWEST_STEPS or not use_steps_kwh.any():
        return False
    squares = use_steps_kwh @ use_steps_kwh
    slope = use_steps_kwh @ export_steps_kwh / squares
    slope_error = np.std(export_steps_kwh - slope * use_steps_kwh) / np.sqrt(squares)
    return bool(SURPLUS_SLOPES[0] < slope < min(SURPLUS_SLOPES[1], -4 * slope_error))
