"""Detect signs that a file was misread: solar-like consumption, a conflicting file name, unused options."""

from collections.abc import Sequence

from market.meter_files.columns import Channel, FlowDirection
from market.meter_files.curves.recording import RawSeries, Recording, read_options
from market.meter_files.curves.sunlight import (
    DARK_SHARE,
    DIM_SHARE,
    NIGHT_HOURS,
    NOON_HOURS,
    DayProfile,
    day_profile,
)
from market.meter_files.findings import WarningKind
from market.meter_files.meter_table.part_names import other_medium, suggested
from market.meter_files.meter_table.vocabulary import read_name
from wattloom.messages import Message, Text


def doubt_directions(recording: Recording, homes: Sequence[Sequence[RawSeries]]) -> None:
    """Warn of homes whose series do not fit their direction; ask if there is a second sign of generation."""
    producers = []
    for series in homes:
        for raw in series:
            _doubt_given_direction(recording, raw, series)
        if (raw_use := _doubt_use(recording, series)) is not None:
            producers.append(raw_use)
    if producers:
        _ask_about_producers(recording, producers, are_all=len(producers) == len(homes))


def _doubt_use(recording: Recording, series: Sequence[RawSeries]) -> RawSeries | None:
    """Warn if a home's use looks like solar output; return its first series if the user must be asked."""
    use = [each for each in series if each.channel is Channel.LOAD and each.name and not each.name.net]
    names = [each.name for each in use if each.name]
    is_described = any(family == "described" for name in names for family, _ in name.register)
    if not use or is_described or any(name.answered and not name.assumed for name in names):
        return None
    profile = day_profile(use, recording.zone)
    problem = _solar_sign(profile, DARK_SHARE)
    if not problem or recording.given.direction is FlowDirection.USE:
        return None
    first = use[0]
    is_meant = (
        recording.given.direction is FlowDirection.GENERATION
        or Channel.PV in read_name(first.part or recording.file.name).directions
    )
    is_alone = len(use) == len(series) and first.home == recording.default_home
    has_second_sign = any(name.assumed for name in names) or (is_meant and is_alone)
    # A question stops the file, so it needs stronger evidence than a warning.
    if has_second_sign and (
        profile.follows_the_sun(DARK_SHARE) or day_profile(use, None).is_dark_at_night(DARK_SHARE)
    ):
        return first
    _warn_of_use(recording, first, problem, is_whole_home=len(use) == len(series))
    return None


def _solar_sign(profile: DayProfile, night_share: float, *, may_omit_night: bool = False) -> Message | None:
    """Return what makes a day's energy look like solar output; None if nothing does."""
    if not profile.has_quiet_hours():  # as most homes, which saves the time for the other tests
        return None
    if profile.is_dark_at_night(DARK_SHARE, may_omit_night=may_omit_night) or profile.has_only_daylight():
        return Message("has energy by day and none at night")
    if profile.is_dark_at_night(night_share, may_omit_night=may_omit_night):
        return Message("has energy by day and hardly any at night")
    return (
        Message("rises and falls each day as solar power does")
        if profile.follows_the_sun(DIM_SHARE)
        else None
    )


def _ask_about_producers(recording: Recording, producers: Sequence[RawSeries], *, are_all: bool) -> None:
    """Ask once about all homes whose use looks like solar output, without changing the other homes."""
    first = producers[0]
    is_whole_file = are_all and not recording.is_one_of_several
    names = dict.fromkeys(_answer_name(recording, raw, is_alone=is_whole_file) for raw in producers)
    as_generation, as_use = (
        " ".join(read_options(name, role)[0] for name in names) for role in ("generation", "use")
    )
    problem = Message("has energy by day and none at night, but is named as use")
    options = [as_generation, as_use]
    if first.name and first.name.assumed:
        problem = Message("has energy by day and none at night, but does not say that it is generation")
        names_homes = first.home_answer in names
        options = [as_generation] if names_homes or not is_whole_file else []
        options += ["--direction generation"] if is_whole_file else []
        options.append("--direction use")
    recording.part = first.part
    recording.question(first.subject, first.lines[0], first.column, problem, options)


def _answer_name(recording: Recording, raw: RawSeries, *, is_alone: bool) -> str:
    """Return the name for `--read`. Other homes may share a column, so the home's name is preferred."""
    is_named_after_file = raw.home == recording.file.name.split(".")[0]
    if raw.home_answer and not (is_alone and is_named_after_file):
        return raw.home_answer
    return raw.label


def _doubt_given_direction(recording: Recording, raw: RawSeries, series: Sequence[RawSeries]) -> None:
    """Warn if the name or the values of a series contradict the direction that an answer or layout gives."""
    name = raw.name
    if name is None:
        return
    if name.net:
        _doubt_sign(recording, raw)
    elif raw.channel is Channel.LOAD and raw.is_answered:
        _doubt_answered_use(recording, raw, series)
    elif raw.channel is Channel.PV and name.assumed and raw.home_answer:
        sums = day_profile([raw], recording.zone).sums
        if 2 * sums[NIGHT_HOURS].sum() > sums[NOON_HOURS].sum() > 0 and recording.zone:
            as_use, as_generation = read_options(raw.home_answer, "use", "generation")
            problem = Message(
                "%(home)s: %(subject)s is read as generation by the layout, but has much energy at night",
                home=raw.home,
                subject=raw.subject,
            )
            advice = Message(
                "say which is true: %(option)s, or %(other_option)s",
                option=as_use,
                other_option=as_generation,
            )
            recording.findings.warn(problem, WarningKind.DIRECTION, home=raw.home, advice=advice)


def _doubt_sign(recording: Recording, raw: RawSeries) -> None:
    """Warn if the positive part of net energy looks like solar output."""
    if raw.channel is Channel.LOAD and _solar_sign(day_profile([raw], recording.zone), DARK_SHARE):
        problem = Message(
            "%(home)s: the positive values of %(subject)s are read as use, but look like solar power; if "
            "they are feed-in, reverse the signs in the file",
            home=raw.home,
            subject=raw.subject,
        )
        recording.findings.warn(problem, WarningKind.DIRECTION, home=raw.home)


def _doubt_answered_use(recording: Recording, raw: RawSeries, series: Sequence[RawSeries]) -> None:
    """Warn if the user calls a series use, although its name or its values speak of feed-in."""
    own_name = read_name(raw.label)
    is_only_use = sum(each.channel is Channel.LOAD for each in series) == 1
    if own_name.channel is Channel.LOAD and (own_name.register or is_only_use):
        return
    if own_name.channel is Channel.PV:
        _warn_of_use(recording, raw, Message("is named as generation"), is_whole_home=False)
        return
    # Rows of feed-in may be left out at night.
    if problem := _solar_sign(day_profile([raw], recording.zone), DIM_SHARE, may_omit_night=bool(raw.kind)):
        _warn_of_use(recording, raw, problem, is_whole_home=len(series) == 1)
        if raw.home_answer and recording.given.direction:  # otherwise the drafted layout would ask again
            recording.add_to_draft("rows", raw.home_answer, "use")


def _warn_of_use(recording: Recording, raw: RawSeries, problem: Message, *, is_whole_home: bool) -> None:
    name = raw.label
    if is_whole_home:
        name = _answer_name(recording, raw, is_alone=not recording.is_one_of_several)
    text = Message(
        "%(home)s: %(subject)s is read as use, but %(sign)s", home=raw.home, subject=raw.subject, sign=problem
    )
    advice: Text = Message("if it is generation, give %(option)s", option=read_options(name, "generation")[0])
    if any(other.label == name and other.home != raw.home for other in recording.series.values()):
        text = Message("%(problem)s; if it is generation, correct this home's rows", problem=text)
        advice = ""  # the option would change the other homes
    recording.findings.warn(text, WarningKind.SOLAR_AS_USE, home=raw.home, advice=advice)


def doubt_file(recording: Recording) -> None:
    """Warn about options without effect, and about a file name that contradicts the content."""
    for name in recording.meanings:
        if name not in recording.used_meanings:
            text = Message("--read %(name)s: no column, kind of row or part has this name", name=name)
            recording.findings.warn(text, WarningKind.UNUSED_MEANING, name=name)
    series = [each for each in recording.series.values() if each.channel in (Channel.LOAD, Channel.PV)]
    if not series:
        return
    _check_direction_option(recording, series)
    _check_unit_option(recording, series)
    _check_counter_options(recording, series)
    _check_file_name(recording, series)


def _check_direction_option(recording: Recording, series: Sequence[RawSeries]) -> None:
    direction = recording.given.direction
    if not direction or recording.used_direction:
        return
    wanted = Channel.PV if direction is FlowDirection.GENERATION else Channel.LOAD
    other = next((each for each in series if each.channel is not wanted), None)
    if other is None:
        return
    warning = Message(
        "--direction %(direction)s has no effect, because the file states its directions", direction=direction
    )
    advice = (
        Message("to overrule it, give %(option)s", option=read_options(other.label, direction)[0])
        if other.name
        else ""
    )
    recording.findings.warn(warning, WarningKind.UNUSED_OPTION, advice=advice)


def _check_unit_option(recording: Recording, series: Sequence[RawSeries]) -> None:
    unit = recording.given.unit
    if not unit or any(each.unit is unit for each in series):
        return
    first = series[0]
    warning = Message(
        "--unit %(unit)s has no effect, because the file states %(stated)s", unit=unit, stated=first.unit
    )
    role = "use" if first.channel is Channel.LOAD else "generation"
    option = read_options(first.column, f"{role}, {unit}")[0]
    advice = Message("to overrule it, give %(option)s", option=option) if first.name else ""
    recording.findings.warn(warning, WarningKind.UNUSED_OPTION, advice=advice)


def _check_counter_options(recording: Recording, series: Sequence[RawSeries]) -> None:
    counters = {each.column for each in series if each.counter}
    for column in recording.given.counter:
        if column not in counters:
            text = Message(
                "--counter %(column)s has no effect: no column that counts has this name", column=column
            )
            recording.findings.warn(text, WarningKind.UNUSED_OPTION)


def _check_file_name(recording: Recording, series: Sequence[RawSeries]) -> None:
    """Warn if the file's name speaks of another medium, or of generation although the file is read as use."""
    first = series[0]
    if first.name is None or first.part or recording.meanings:
        return
    warn = recording.findings.warn
    name = recording.file.name
    channels = {each.channel for each in series}
    if medium := other_medium(name)[0]:
        warning = Message(
            "the file's name says %(medium)s, but it is read as electricity; if it is that, rename it",
            medium=medium,
        )
        warn(warning)
    elif suggested(name) == {Channel.PV} and channels == {Channel.LOAD} and not recording.given.direction:
        option = read_options(first.label, "generation")[0]
        text = Message("the file's name speaks of generation, but it is read as use")
        advice = Message("if it is generation, give %(option)s", option=option)
        warn(text, WarningKind.DIRECTION, advice=advice)
