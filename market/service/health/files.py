"""Health checks of the market folder's files: keys, tariff, spot prices, customers and meter files."""

from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from identity.credentials import load_pem
from identity.parsing import load_certificate, to_seconds
from market.billing.bills.key import BillingError
from market.billing.index import folder_stamps, stamp_of
from market.billing.invoicing.numbering import require_whole
from market.households.household import Household
from market.office.customers.lookup import CUSTOMERS, customers_in_file
from market.pricing.exchange_prices import days_to_correct
from market.pricing.unmeant_prices import require_own_prices
from market.readings.inbox import file_notes
from market.readings.meter_enrolment import MarketIdentityFolder, has_identity_service
from market.service.contents import polled_faults
from market.service.health.moment import CheckMoment, some_of
from market.storage.agenda import moment_s
from market.storage.folder import OFFICERS, Town
from market.storage.heartbeat import read_heartbeat
from market.storage.key_faults import key_fault, noted_homes, refused_homes, unfinished_replacements
from market.storage.last_backup import check_backup
from market.storage.records import Records
from market.tariffs.spot import Spot
from market.tariffs.tariff import TariffError
from wattloom.health import (
    NOTICE_DAYS,
    RENEW_DAYS,
    Check,
    CheckDefinition,
    Expiry,
    Part,
    check_certificates,
    check_disks,
    state_by_days_left,
)
from wattloom.loaded_certificates import expiry_of, file_expiries
from wattloom.messages import Message, Remedy, Text, join_messages, joined, message_of

REFUSED_FILES: Final = 20

WARN_FROM, WARN_AHEAD_S = "14:00", 2 * 3_600
"""Tomorrow's spot prices count as late from `WARN_FROM`, or from `WARN_AHEAD_S` before `wait_until` if that
is earlier.
"""

KEYS: Final = CheckDefinition(
    Part.MARKET,
    "certificates",
    "All homes: the ledger refuses the market once its keys have expired.",
    "Stop the service and run `wattloom market renew-keys`.",
)
ISSUED_KEYS: Final = CheckDefinition(
    Part.MARKET,
    "certificates",
    "All homes: the ledger refuses the market once its keys have expired.",
    "Stop the service and run `wattloom market renew-keys --authority` with the root CA's folder.",
)
GATEWAY_ROOT: Final = CheckDefinition(
    Part.MARKET,
    "certificates",
    "All homes: the connection that uses this certificate fails once it has expired.",
    "Ask the gateways' operator to run `wattloom network renew`, and append the new root to this file.",
)
OTHER_CERTIFICATES: Final = CheckDefinition(
    Part.MARKET,
    "certificates",
    "All homes: the connection that uses this certificate fails once it has expired.",
    "Replace the file that the check names, and restart the service and the portal.",
)
INVOICE_FILES: Final = CheckDefinition(
    Part.MARKET,
    "invoice_files",
    "All homes: no invoice or bank file is written, so that none is issued twice.",
    "Mount the disk of the folder invoices, put its files back, or restore a backup.",
)
DAMAGED_FILES: Final = CheckDefinition(
    Part.MARKET,
    "damaged_files",
    "The homes concerned: bills or invoices wait, or documents are missing. New backups lack the files too.",
    "Put the files back from the last backup that ended without an error. A new backup names all faults.",
)
HOME_KEYS: Final = CheckDefinition(
    Part.MARKET,
    "home_keys",
    "The homes named: they are left out of sessions and orders. A new one gets its bills later.",
    "Put the file back from a backup, readable by the service's user alone. No restart is needed. "
    "Without a backup, use `wattloom market replace-key`.",
)
UNFINISHED_KEYS: Final = CheckDefinition(
    Part.MARKET,
    "unfinished_keys",
    "The officers or homes named: the ledger may refuse them, or still take the old key.",
    "Stop the service, and run the same `wattloom market replace-key` again.",
)
REFUSED_HOMES: Final = CheckDefinition(
    Part.MARKET,
    "refused_homes",
    "The homes named: they get no plans, and no bills on the ledger.",
    "Each has an invalid name or a grid operator's, or has moved out for good; the log says which. "
    "Give it a last day, and add it under a new name.",
)
TARIFF: Final = CheckDefinition(
    Part.MARKET,
    "tariff",
    "All homes: the market is closed on days without prices, and their invoices wait.",
    "Put a tariff with the coming prices in place; try it first with `wattloom tariff check --town`.",
    task=Remedy("enter the coming prices", page="office.tariff.show"),
)
SPOT: Final = CheckDefinition(
    Part.MARKET,
    "spot_prices",
    "All homes: they plan without the day's prices, and the ledger bills it by a substitute.",
    "See that a source of spot prices has these days, or name another in the tariff's `second_prices`. "
    "The journal says what they answered.",
)
CUSTOMER_FILE: Final = CheckDefinition(
    Part.MARKET,
    "customers",
    "The homes concerned: they get no invoice.",
    "Import the missing customers, or correct customers.yaml, before invoices are due.",
)
METER_FILES: Final = CheckDefinition(
    Part.MARKET,
    "meter_files",
    "The homes in these files: they are not billed until their readings come.",
    "Mend each file in readings/refused as its .txt says, hand it in again, and delete the .txt.",
    task=Remedy("read the notes, and import the mended files", page="office.readings.show"),
)


def check_files(moment: CheckMoment) -> Iterator[Check]:
    """Yield the checks of disks, certificates, lost files, backup, tariff, spot prices and meter files."""
    town = moment.town
    folders = (town.path, town.path / "ledger", town.invoices, town.inbox)
    yield check_disks(Part.MARKET, filter(Path.is_dir, folders))  # each may be a disk of its own
    yield KEYS.run(partial(_keys, moment))
    if faults := list({str(each): each for each in polled_faults(town, moment.cache).values()}.values()):
        more = Message("and %(count)s more", count=len(faults) - 1) if faults[1:] else ""
        yield DAMAGED_FILES.failing(join_messages([faults[0], more]))
    # Keys are replaced only under the service's lock, and taking that lock changes its file.
    lock = stamp_of(town.path / "service.lock"), moment.is_served
    if unfinished := moment.cache.get("unfinished keys", lock, partial(check_unfinished_keys, town)):
        yield unfinished
    if homes := sorted(refused_homes(town)):
        yield REFUSED_HOMES.warning(
            Message("cannot be registered on the ledger: %(homes)s", homes=some_of(homes))
        )
    try:
        moment.cache.get(
            "whole invoices", folder_stamps(town.invoices), partial(require_whole, town.invoices)
        )
    except BillingError as lost:
        yield INVOICE_FILES.failing(message_of(lost))
    if not town.is_simulated:
        yield from check_backup(town, now_s=moment.now_s, cache=moment.cache)
    if moment.last is not None or not town.is_simulated:  # else its day is unknown
        yield TARIFF.run(partial(_tariff, moment))
    if town.spot_prices.waiting_days():
        yield SPOT.run(partial(_spot_prices, moment))
    refused = [each.path.stem for each in file_notes(town, REFUSED_FILES)[0] if each.is_refused]
    yield (
        METER_FILES.warning(Message("refused: %(files)s", files=some_of(refused)))
        if refused
        else METER_FILES.ok(Message("none is refused"))
    )


def _spot_prices(moment: CheckMoment) -> Check:
    town, today, problems = moment.town, moment.today, []
    waiting = town.spot_prices.waiting_days()
    tomorrow = today + timedelta(days=1)
    try:
        spot = town.tariff(before=tomorrow + timedelta(days=1)).spot if tomorrow in waiting else None
        substituted = days_to_correct(town, today)
    except TariffError as error:
        return SPOT.warning(Message("cannot be used: %(reason)s", reason=error))
    if late := [day for day in waiting if day <= today]:
        problems.append(Message("no final prices for %(days)s", days=some_of(late)))
    if spot is not None and moment.market_s >= _warns_at_s(town, spot, today):
        problems.append(
            Message(
                "no prices for %(day)s yet; at %(time)s it gets a substitute",
                day=tomorrow,
                time=spot.wait_until,
            )
        )
    if substituted:
        problems.append(
            Message("invoices have a substitute until the prices of %(days)s come", days=some_of(substituted))
        )
    return SPOT.warning(join_messages(problems)) if problems else SPOT.ok(Message("none are late"))


def _warns_at_s(town: Town, spot: Spot, today: date) -> int:
    """Return when tomorrow's prices count as late; never before the service has asked for them."""
    usual_s, until_s, session_s = (
        moment_s(today, at, town.settings) for at in (WARN_FROM, spot.wait_until, town.settings.day.session)
    )
    return max(min(usual_s, until_s - WARN_AHEAD_S), session_s + town.settings.slot_s)


def _keys(moment: CheckMoment) -> Check:
    town = moment.town
    now_s = min(moment.market_s, moment.now_s) if town.is_simulated else moment.now_s
    own = [*officer_expiries(town), *meter_root_expiries(town)]
    roots = gateway_root_expiries(town)
    groups = (
        (ISSUED_KEYS if town.has_issuing_authority() else KEYS, own, now_s, NOTICE_DAYS),
        (GATEWAY_ROOT if town.settings.ledger.gateways else KEYS, roots, now_s, NOTICE_DAYS),
        (OTHER_CERTIFICATES, file_expiries(_named_ends_s(town)), moment.now_s, NOTICE_DAYS),
        # A portal's certificate often lasts only 90 days.
        (OTHER_CERTIFICATES, file_expiries(_loaded_ends_s(moment)), moment.now_s, RENEW_DAYS),
    )
    found = [
        check_certificates(definition, expiries, now_s=at_s, warn_days=days)
        for definition, expiries, at_s, days in groups
        if expiries
    ]
    return max(found, key=lambda each: each.state.level)


def _named_ends_s(town: Town) -> dict[str, int]:
    """Return the expiry of the certificates that the settings name."""
    settings = town.settings
    ends_s: dict[str, int] = {}
    for section in (settings.cluster, settings.mqtt, settings.mail):
        if section is not None and section.ca:
            ends_s |= expiry_of(town.path / section.ca)
    if settings.cluster is not None:
        ends_s |= expiry_of(town.path / settings.cluster.certificate, is_chain=True)
    return ends_s


def _loaded_ends_s(moment: CheckMoment) -> dict[str, int]:
    """Return the expiry of the certificates that service or portal have loaded, even from a replaced file."""
    ends_s: dict[str, int] = {}
    for beat in (moment.service, read_heartbeat(moment.town, "portal")):
        if beat is not None and beat.is_fresh(moment.now_s):
            for name, end_s in beat.certificates.items():
                ends_s[name] = min(end_s, ends_s.get(name, end_s))
    return ends_s


def check_unfinished_keys(town: Town) -> Check | None:
    """Return a failing check that names the members whose key replacement is unfinished, or None."""
    names = unfinished_replacements(town)
    return (
        UNFINISHED_KEYS.failing(
            Message("the replacement of a key broke off: %(names)s", names=some_of(names))
        )
        if names
        else None
    )


def check_home_keys(town: Town, homes: Sequence[Household]) -> Check | None:
    """Check the home keys that the service once failed to read. Return None if there are none."""
    failed = noted_homes(town)
    if not (failed and (noted := sorted(failed & {each.home for each in homes}))):
        return None
    if faults := {home: fault for home in noted if (fault := key_fault(town, home))}:
        first = next(iter(faults.values()))
        return HOME_KEYS.warning(
            Message(
                "the keys of %(homes)s cannot be read: %(reason)s", homes=some_of(list(faults)), reason=first
            )
        )
    return HOME_KEYS.ok(Message("they can be read again"))


def officer_expiries(town: Town) -> list[Expiry]:
    """Return the expiry of each officer's certificate, in Unix seconds."""
    return [
        (Message("the certificate of keys/%(name)s", name=name), min(map(_ends_s, town.member(name).chain)))
        for name in (OFFICERS if town.has_market else ["auditor"])
    ]


def meter_root_expiries(town: Town) -> list[Expiry]:
    """Return the expiry of the TLS root of the meters' service, if the market has one."""
    if not has_identity_service(town):
        return []
    [root] = load_pem(MarketIdentityFolder(town).tls_path / "tls-ca.pem")
    return [(Message("the TLS root of the meters' service"), _ends_s(root))]


def gateway_root_expiries(town: Town) -> list[Expiry]:
    """Return the expiry of the gateways' newest TLS root."""
    ledger = town.settings.ledger
    roots = town.path / ledger.gateway_ca if ledger.gateways else town.ledger().tls_path / "tls-ca.pem"
    end_s = max(map(_ends_s, load_pem(roots)))  # old ones may stay
    return [(Message("the TLS root in %(file)s", file=roots.name), end_s)]


def _ends_s(certificate: bytes) -> int:
    return to_seconds(load_certificate(certificate).not_valid_after_utc)


def tariff_standing(town: Town) -> tuple[Text, date | None]:
    """Return a description of the tariff in force, and the last day with prices. May raise `TariffError`."""
    town.tariff()  # reads each copy
    stated = town.stated_tariff()
    kept = town.tariffs.newest() or stated
    since = max(town.tariffs.first_days(), default=stated.valid_from)
    # The copies of releases up to 0.10.0 lack a default that the unchanged file now gets.
    is_changed = stated != kept.with_registers_stated()
    summary = [Message("%(tariff)s from %(day)s", tariff=kept.name, day=since)]
    if is_changed:
        summary.append(Message("a change waits: %(tariff)s", tariff=stated.name))
    last = kept.valid_until if kept.end < stated.first else stated.valid_until
    if last is not None:
        summary.append(Message("without new prices the market closes after %(day)s", day=last))
    return join_messages(summary), last


def _tariff(moment: CheckMoment) -> Check:
    try:
        summary, last = tariff_standing(moment.town)
    except TariffError as error:
        return TARIFF.failing(Message("cannot be used: %(reason)s", reason=error))
    if not moment.town.mode.opens_days_ahead:  # in these modes, a month without prices is simply billed later
        return TARIFF.ok(moment.town.stated_tariff().name)
    try:
        require_own_prices(moment.town, moment.town.stated_tariff(), moment.today)
    except BillingError as error:
        has_run = bool(moment.town.tariffs.first_days())
        return (TARIFF.failing if has_run else TARIFF.warning)(message_of(error))
    left = timedelta.max if last is None else last - moment.today
    return TARIFF.found(state_by_days_left(left.days), summary)


def check_customers(town: Town, records: Records, homes: Sequence[Household]) -> Check | None:
    """Check the customer data well before invoices are due; None if the market has none."""
    try:
        written = customers_in_file(town)
    except BillingError as error:
        return CUSTOMER_FILE.warning(Message("cannot be used: %(reason)s", reason=error))
    kept = records.customers()
    if written is None:
        return _lacks_utility(len(kept)) if kept else None
    counts = [Message("%(count)s in the records", count=len(kept))] if kept else []
    if (by_hand := len(written.homes.keys() - kept.keys())) or not kept:
        counts.append(Message("%(count)s in %(file)s", count=by_hand, file=CUSTOMERS))
    advice = []
    if lacking := [each.home for each in homes if each.home not in kept and each.home not in written.homes]:
        advice.append(
            Message("%(homes)s: without name and address, no invoice is written", homes=some_of(lacking))
        )
    both = {
        home: replace(each, since=None, until=None) for home, each in written.homes.items() if home in kept
    }
    if stale := [home for home, each in both.items() if kept[home] != each]:
        advice.append(
            Message(
                "delete %(homes)s from %(file)s: the records have other data, which counts",
                homes=some_of(stale),
                file=CUSTOMERS,
            )
        )
    if not advice:
        return CUSTOMER_FILE.ok(joined(counts))
    check = CUSTOMER_FILE.warning(join_messages(advice))
    if not lacking:  # only the file can be changed
        return check
    form = Remedy("enter name and address", page="office.customer.show", arguments={"name": lacking[0]})
    return replace(check, task=form)


def _lacks_utility(customers: int) -> Check:
    sentence = Message("your own details are missing, so %(count)s customers get no invoice", count=customers)
    form = Remedy("complete your details", page="office.community.show")
    return replace(CUSTOMER_FILE.warning(sentence), task=form)
