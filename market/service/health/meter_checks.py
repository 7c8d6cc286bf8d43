"""Checks of certified meters; each states the rule by which the homes concerned are billed."""

from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from market.readings.meter_enrolment import homes_of_meters
from market.service.health.moment import CheckMoment, some_of
from market.storage.records import Records
from market.storage.records.certified_meters import FindingKind
from wattloom import DAY_S
from wattloom.health import Check, CheckDefinition, Part
from wattloom.messages import Message, message_of

SHOWN_S: Final = 7 * DAY_S
"""How long a finding or a revocation stays in the checks, s."""

REMOVED_S: Final = 30 * DAY_S
"""How long a removed meter stays in the health checks, s. The time is limited because a meter that goes back
into stock must not be revoked.
"""

SILENT_DAYS: Final = 2

SIGNED: Final = CheckDefinition(
    Part.MARKET,
    "signed_readings",
    "The meters named: their days without a signed reading are billed by files, or else by estimates.",
    "See that `wattloom meter run` runs for each, and read its log. A refusal shows for a week.",
)
REVOKED: Final = CheckDefinition(
    Part.MARKET,
    "revoked_meters",
    "The meters named: earlier signed days stay. Later ones are billed by files, or else by estimates.",
    "Fit and enrol another meter, or deliver files. This warning ends after a week.",
)
REMOVED: Final = CheckDefinition(
    Part.MARKET,
    "removed_meters",
    "All homes: whoever has one of the meters named can read the ledger. No bill changes.",
    "Run `wattloom market revoke-meter`, unless you will fit it again. It shows for 30 days.",
)
REPLAYED: Final = CheckDefinition(
    Part.MARKET,
    "replayed_readings",
    "No bill: a day counts once, by the first reading that its meter has signed for it.",
    "Once is harmless, as after a lost answer. If it goes on, find the sender. It shows for a week.",
)
CONTRADICTED: Final = CheckDefinition(
    Part.MARKET,
    "contradicted_meters",
    "The meters named: the day is billed by the signed reading, and not by the file.",
    "If the file is right, revoke the meter from that day on. This warning ends after a week.",
)


def check_meters(moment: CheckMoment, records: Records) -> Iterator[Check]:
    """Yield the checks of a market that has certified meters."""
    meters = {each.lfdi: each for each in records.certified_meters()}
    if not meters:
        return
    since_s = moment.market_s - SHOWN_S
    found = {kind: list[Message]() for kind in FindingKind}
    for finding in records.meter_findings(since_s=since_s):
        if finding.kind is not FindingKind.REFUSED or meters[finding.lfdi].revoked_s is None:
            found[finding.kind].append(
                Message(
                    "%(meter)s on %(day)s (%(detail)s)",
                    meter=meters[finding.lfdi].meter,
                    day=moment.day(finding.day_start_s),
                    detail=message_of(finding.reason),
                )
            )
    households = records.households()
    last_s = records.last_signed_days(meters)
    homes = homes_of_meters(households, moment.today)
    silent = [
        Message("%(meter)s has signed nothing after %(day)s", meter=each.meter, day=last)
        for each in meters.values()
        if each.revoked_s is None
        and each.meter in homes
        and (last := moment.day(last_s.get(each.lfdi, each.enrolled_s)))
        < moment.today - timedelta(days=SILENT_DAYS)
    ]
    revoked = [
        Message(
            "%(meter)s, whose signatures count before %(day)s",
            meter=each.meter,
            day=moment.day(each.void_from_s or each.revoked_s),
        )
        for each in meters.values()
        if each.revoked_s is not None and each.revoked_s >= since_s
    ]
    formers = (each for home in households for each in home.former_meters)
    removed_s = {
        each.meter: each.until_s for each in formers if 0 <= moment.market_s - each.until_s < REMOVED_S
    }
    removed = [
        Message(
            "%(meter)s was taken out on %(day)s, and is not revoked",
            meter=each.meter,
            day=moment.day(removed_s[each.meter]),
        )
        for each in meters.values()
        if each.revoked_s is None and each.meter in removed_s and each.meter not in homes
    ]
    for concern, faults, fine in (
        (SIGNED, [*found[FindingKind.REFUSED], *silent], Message("no certified meter is silent or refused")),
        (REVOKED, revoked, Message("no meter was revoked in the last week")),
        (REMOVED, removed, Message("no meter that was taken out lately keeps its certificate")),
        (REPLAYED, found[FindingKind.REPLAYED], Message("no signed reading came twice, or changed")),
        (CONTRADICTED, found[FindingKind.CONTRADICTED], Message("no file contradicts a signed reading")),
    ):
        yield concern.warning(some_of(faults)) if faults else concern.ok(fine)
