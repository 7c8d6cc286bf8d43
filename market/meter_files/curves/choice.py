"""Choose the columns and kinds of rows to use for each home, so that no energy is counted twice."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import combinations

import numpy as np

from market.meter_files.columns import Channel, FlowDirection
from market.meter_files.curves.double_counts import is_repeat, warn_of_double_counts
from market.meter_files.curves.meter_sides import Sides, sides_of, warn_of_mixed_sides
from market.meter_files.curves.misreads import doubt_directions
from market.meter_files.curves.recording import HOME_COLUMNS, RawSeries, Recording, read_options, typed
from market.meter_files.findings import Treatment, WarningKind
from market.meter_files.meter_table.vocabulary import DIRECTION_WORDS, Name
from wattloom.messages import Message, Text, figure, joined

SAME_SUM = 0.02
"""Relative tolerance for rounding when the sum of the registers is compared with a total column."""

SAME_ENERGY = 0.25
"""Relative tolerance between a column of energy and one of power, which may hold momentary samples."""

MAX_SERIES = 500
"""Most columns and kinds of rows of one home; they are compared in pairs."""


def choose_series(recording: Recording, *, across_homes: bool = True) -> None:
    """Drop redundant series of tables and record why; ask the user about ambiguous ones.

    With `across_homes`, the first series of different homes are also compared with each other.
    """
    homes = defaultdict[str, list[RawSeries]](list)
    for raw in recording.series.values():
        if raw.name is not None:
            homes[raw.home].append(raw)
    if any(len(series) > MAX_SERIES for series in homes.values()):
        problem = Message("has more than %(limit)s columns or kinds of rows for one home", limit=MAX_SERIES)
        remedy = Message("if each column is a home, give %(option)s", option="--home-columns")
        raise recording.fail(None, None, problem, remedy)
    chosen = [_Home(recording, series).chosen() for series in homes.values()]
    doubt_directions(recording, [series for series in chosen if series])
    kept = [each for series in chosen for each in series]
    warn_of_double_counts(recording, kept if across_homes else ())
    asked = {each.subject for each in recording.findings.entries if each.verdict is Treatment.ASKED}
    meanings = defaultdict[str, dict[str, str]](dict)
    for candidate in kept:
        meanings[str(candidate.subject)].setdefault(str(_in_words(candidate)), candidate.part)
    for subject, parts in meanings.items():
        differs = len(set(parts.values())) > 1
        if subject not in asked:
            words = (f"{said} in {part}" if differs else said for said, part in parts.items())
            recording.findings.understood(subject, "; ".join(words))
    for candidate in kept:
        if candidate.kind:
            recording.findings.understood(
                f"column {candidate.column}", "values, as the kind of each row says"
            )
        if candidate.fault is not None:
            recording.leave_out(candidate.home, candidate.fault)
    counted = set(map(id, kept))
    used = {each.home for each in kept}
    recording.series = {
        key: each for key, each in recording.series.items() if each.name is None or id(each) in counted
    }
    for home in homes.keys() - used if not recording.questions else ():
        warning = Message("%(home)s has no values, and is left out", home=home)
        recording.findings.warn(warning, WarningKind.NOT_COUNTED, home=home)


def _name(raw: RawSeries) -> Name:
    return raw.name or Name()


def _in_words(raw: RawSeries) -> Message:
    name = _name(raw)
    if name.net:
        direction = Message("use less generation")
    elif raw.channel is Channel.LOAD:
        direction = DIRECTION_WORDS[FlowDirection.USE]
    else:
        direction = DIRECTION_WORDS[FlowDirection.GENERATION]
    form = form_in_words(raw, raw.unit or Message("an unknown unit"))
    if name.assumed:
        return Message("%(direction)s by the layout, %(form)s", direction=direction, form=form)
    return joined([direction, form])


def form_in_words(raw: RawSeries, unit: object) -> Message:
    """Say whether a series holds running totals, mean power or the energy of each interval."""
    if raw.counter:
        return Message("running total in %(unit)s", unit=unit)
    return Message("mean %(unit)s", unit=unit) if _form(raw) else Message("%(unit)s per interval", unit=unit)


def _form(raw: RawSeries) -> int:
    """Rank a series by its form: 0 for energy per interval (most exact), 1 for power, 2 for a counter."""
    return 2 if raw.counter else int(bool(raw.unit and raw.unit.is_power))


def _overlap(one: RawSeries, other: RawSeries) -> float:
    """Return the share of `one`'s values whose timestamps also occur in `other`."""
    clock_s = np.asarray(one.clock_s)[~np.isnan(one.values)]
    return float(np.isin(clock_s, np.asarray(other.clock_s)).mean()) if clock_s.size else 0.0


def _sum_kilo(series: Sequence[RawSeries]) -> float:
    sums = [
        np.nanmax(each.values) - np.nanmin(each.values) if each.counter else np.nansum(each.values)
        for each in series
    ]
    return sum(
        float(total) * (each.unit.per_kilo if each.unit else 1.0)
        for total, each in zip(sums, series, strict=True)
    )


class _Home:
    """Chooses among the series of one home."""

    def __init__(self, recording: Recording, series: Sequence[RawSeries]) -> None:
        self._recording = recording
        self._series = list(series)
        self._sides: Sides | None = None

    def chosen(self) -> list[RawSeries]:
        """Return the series to use."""
        blank = [each for each in self._series if each.fault is None and np.isnan(each.values).all()]
        self._drop(Message("has no values"), lambda each: any(each is other for other in blank))
        self._drop_beside(Message("a residual; the full energy has its own column"), _is_rest_of)
        self._drop_beside(Message("netted; the meter's own values count"), _is_netted_from)
        self._compare_power_with_energy()
        self._drop_beside(Message("a counter or power beside more exact values"), _is_less_exact)
        self._drop_values_behind_meter()
        for channel in (Channel.LOAD, Channel.PV):
            self._choose([each for each in self._series if each.channel is channel])
        for candidate in self._series:
            self._doubt(candidate)
        warn_of_mixed_sides(self._recording, self._series)
        warn_of_double_counts(self._recording, self._series)
        if self._series and not any(
            each.channel is Channel.LOAD and not _name(each).register for each in self._series
        ):
            for candidate in (each for each in blank if each.channel is Channel.LOAD and not each.counter):
                warning = Message(
                    "%(home)s: %(subject)s has no values", home=candidate.home, subject=candidate.subject
                )
                self._recording.findings.warn(warning, home=candidate.home)
        return self._series

    def _drop_values_behind_meter(self) -> None:
        """Keep only import and export, if their names or the balance of the four series identify them."""
        reason = Message("behind the meter; import and export count")
        named = [each for each in self._series if _name(each).grid and not _name(each).unknown]
        if len({each.channel for each in named}) == 2:
            self._drop_beside(
                reason,
                lambda one, other: (
                    _name(one).grid < _name(other).grid and not _name(one).unknown and not _name(one).register
                ),
            )
        self._sides = sides = sides_of(self._series)
        if sides and len(self._series) == 4:
            is_wanted = any(_name(each).register for each in sides.behind)  # by an answer or a layout
            if not is_wanted and sides.is_balanced():
                self._drop(reason, lambda each: any(each is other for other in sides.behind))
                for raw in sides.registers:
                    raw.name = replace(_name(raw), grid=True, inferred=False, unknown=frozenset())
        for raw in (each for each in self._series if _name(each).inferred):
            problem = Message("does not say whether it is use, generation or neither")
            options = read_options(raw.column, "use", "generation", "ignore")
            self._recording.part = raw.part
            self._recording.question(
                raw.subject, raw.lines[0], raw.column, problem, options, ("columns", raw.column)
            )

    def _compare_power_with_energy(self) -> None:
        """Warn if a power series is about to be dropped for energy that measures something else."""
        for power in self._series:
            if _form(power) != 1 or power.fault is not None:
                continue
            energies = [
                each
                for each in self._series
                if each.channel is power.channel
                and _is_less_exact(power, each)
                and _overlap(each, power) > 0.9
            ]
            steps_s = np.diff(np.unique(power.clock_s))
            if not steps_s.size or sum(_overlap(power, each) for each in energies) <= 0.9:
                continue
            power_kwh = _sum_kilo([power]) * float(np.median(steps_s)) / 3600
            energy_kwh = _sum_kilo(energies)
            if abs(power_kwh - energy_kwh) > SAME_ENERGY * max(abs(power_kwh), abs(energy_kwh)):
                warning = Message(
                    "%(home)s: %(subject)s adds up to %(power_kwh)s kWh, but %(other)s is read instead, "
                    "with %(energy_kwh)s kWh; check which of them is the home's meter",
                    home=power.home,
                    subject=power.subject,
                    power_kwh=figure(power_kwh, ".1f"),
                    other=energies[0].subject,
                    energy_kwh=figure(energy_kwh, ".1f"),
                )
                self._recording.findings.warn(warning, home=power.home)

    def _drop(self, reason: Message, is_dropped: Callable[[RawSeries], bool]) -> None:
        dropped = [each for each in self._series if is_dropped(each)]
        for candidate in dropped:
            self._recording.findings.ignored(candidate.subject, reason)
        self._series = [each for each in self._series if not any(each is other for other in dropped)]

    def _drop_beside(self, reason: Message, is_worse: Callable[[RawSeries, RawSeries], bool]) -> None:
        """Drop each series whose timestamps are over 90 % covered by better series of the same direction."""
        self._drop(
            reason,
            lambda one: (
                sum(
                    _overlap(one, other)
                    for other in self._series
                    if other.channel is one.channel and is_worse(one, other)
                )
                > 0.9
            ),
        )

    def _choose(self, rivals: list[RawSeries]) -> None:
        """Keep either the registers of one direction or their total; ask the user if that is ambiguous."""
        if len({each.register for each in rivals}) < 2 or any(each.fault for each in rivals):
            return
        if len({_name(each).unknown for each in rivals}) > 1 or any(_name(each).device for each in rivals):
            self._ask(rivals, Message("may be a part, a register or a home of its own"))
            return
        wholes, parts = (
            [each for each in rivals if bool(_name(each).register) is wanted] for wanted in (False, True)
        )
        if wholes and any(_overlap(part, whole) for part in parts for whole in wholes):
            whole_kwh = _sum_kilo(wholes)
            parts_kwh = _sum_kilo(parts)
            is_total = all(_name(each).total for each in wholes) and parts_kwh <= whole_kwh
            if not is_total and abs(whole_kwh - parts_kwh) > SAME_SUM * whole_kwh:
                self._ask(rivals, Message("may be included in the total column, or additional to it"))
                return
            self._drop(
                Message("a register that the total includes"),
                lambda each: any(each is part for part in parts),
            )
            rivals = wholes
        for one, other in combinations(rivals, 2):
            first = _name(one).register
            second = _name(other).register
            add_up = first != second and dict(first).keys() == dict(second).keys()
            if not add_up and one.register != other.register and _overlap(one, other) > 0:
                self._ask(
                    [one, other],
                    Message("has the same direction and times as %(subject)s", subject=one.subject),
                )
                return

    def _doubt(self, raw: RawSeries) -> None:
        """Ask or warn if a series may be one appliance, is a residual, or has unknown words in its name."""
        name = _name(raw)
        findings = self._recording.findings
        if name.device and len(self._series) > 1:
            self._ask([raw], Message("may be of one appliance"))
        elif name.rest:
            warning = Message(
                "%(subject)s may lack the energy that a community supplied or took", subject=raw.subject
            )
            findings.warn(warning)
        elif name.unknown and (
            name.device or any(_name(each).unknown != name.unknown for each in self._series)
        ):
            warning = Message(
                "%(subject)s is read as %(meaning)s; unknown words: %(words)s",
                subject=raw.subject,
                meaning=_in_words(raw),
                words=", ".join(sorted(name.unknown)),
            )
            findings.warn(warning)

    def _ask(self, rivals: Sequence[RawSeries], problem: Message) -> None:
        """Ask the user what each of the competing series means, starting with the least clear one.

        All that the user marks as use are summed.
        """
        # An answer about rows cannot tell the columns of the same rows apart, so these come first.
        for kind in dict.fromkeys(raw.kind for raw in rivals):
            same_rows = [raw for raw in rivals if raw.kind == kind]
            if len({raw.column for raw in same_rows}) > 1 and not all(map(_is_described_column, same_rows)):
                rivals = same_rows
                break
        by_kind = len({each.kind for each in rivals}) > 1
        texts = {id(each): each.kind if each.kind and by_kind else each.column for each in rivals}
        names = list(dict.fromkeys(texts.values()))
        is_stated_twice = len(rivals) == 2 and is_repeat(*rivals)
        # Two roofs can have the same values, but then their columns have numbers.
        may_be_homes = not is_stated_twice or any(map(str.isdigit, "".join(names)))
        for candidate in sorted(rivals, key=_is_little_known)[::-1]:
            text = texts[id(candidate)]
            options = _answers_for(candidate, text, names)
            if is_stated_twice:
                problem = Message("has nearly the same values as another series, so only one may count")
                options = [read_options(name, "ignore")[0] for name in names]
            if self._sides and len(rivals) > 1:  # to ignore one series alone would mix the two sides
                others = [each for each in options if "=ignore" not in typed(each)]
                options = [*self._sides.answers(), *others]
            if may_be_homes and self._recording.may_have_home_columns:
                options = [HOME_COLUMNS, *options]
            self._recording.part = candidate.part
            self._recording.question(
                candidate.subject,
                candidate.lines[0],
                candidate.column,
                joined([candidate.kind, problem], " ") if candidate.kind else problem,
                options,
                ("rows" if text == candidate.kind else "columns", text),
            )


def _answers_for(raw: RawSeries, text: str, names: Sequence[str]) -> list[Text]:
    """Return the answers for the column or kind of row `text`, which is one of several `names`."""
    role, opposite = ("use", "generation") if raw.channel is Channel.LOAD else ("generation", "use")
    added = " ".join(read_options(name, role)[0] for name in names)
    ignored = read_options(text, "ignore")[0]
    options: list[Text] = [
        Message("%(option)s to add them up", option=added) if len(names) > 1 else added,
        Message("%(option)s if it is within another", option=ignored),
    ]
    if raw.kind in ("", text) and not raw.is_answered:  # otherwise the rows or the user gave the direction
        options += read_options(text, opposite)
    if not raw.kind:
        options += read_options(text, f"{role}, home NAME")
    if others := [name for name in names if name != text]:
        options.append(" ".join(read_options(name, "ignore")[0] for name in others))
    return options


def _is_little_known(raw: RawSeries) -> bool:
    name = _name(raw)
    return bool(name.unknown or name.device or name.rest or "described" in dict(name.register))


def _is_described_column(raw: RawSeries) -> bool:
    return ("described", raw.column) in _name(raw).register


def _is_netted_from(one: RawSeries, other: RawSeries) -> bool:
    """Tell whether `one` states the energy of `other` again, after the directions were netted."""
    first = _name(one)
    second = _name(other)
    is_same = (first.register, first.unknown, first.device) == (
        second.register,
        second.unknown,
        second.device,
    )
    return first.netted and not second.netted and is_same and _has_as_many_values(other, one)


def _has_as_many_values(one: RawSeries, other: RawSeries) -> bool:
    return bool(np.isfinite(one.values).sum() >= 0.9 * np.isfinite(other.values).sum())


def _is_rest_of(one: RawSeries, other: RawSeries) -> bool:
    """Tell whether `one` is the energy left after community sharing, and `other` is the total."""
    return _name(one).rest > _name(other).rest and _has_as_many_values(other, one)


def _is_less_exact(one: RawSeries, other: RawSeries) -> bool:
    first = _name(one)
    second = _name(other)
    is_same = first.register == second.register or not first.register or not second.register
    return _form(one) > _form(other) and is_same and first.unknown >= second.unknown and not second.device
