"""The process of `wattloom meter run`: a reference meter that is fed by an MQTT topic."""

import asyncio
import queue
import re
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from chaincode.existence.records import Received
from chaincode.registry.servers import MemberServers, PageOfServers
from identity import files
from identity.client import IdentityClient
from identity.credentials import ClientIdentity, MeterIdentity, load_roots, to_pem
from identity.device_certificates import parse_device
from identity.errors import IdentityRejected
from identity.parsing import parse
from market.devices.broker import Broker
from market.devices.settings import BrokerSettings
from market.local_time import SlotCalendar, time_zone
from market.smart_meter import vouching
from market.smart_meter.counting import FilteredCounter
from market.smart_meter.errors import AlreadyRead, MeterError, MeterUnusable
from market.smart_meter.meter import STATE_FILE, Meter, counter_path
from market.smart_meter.reader_fields import ReaderFields, ReaderSettings
from market.smart_meter.receipt_messages import REPORTS_EVERY_S
from market.smart_meter.register_filter import MAX_POWER_KW, ReaderFault, ReaderLimits, RegisterMessage
from market.smart_meter.registers import BRIDGED_S
from market.smart_meter.running import RunningMeter, open_epochs, open_meter
from market.smart_meter.server_addresses import Address, ServiceAddress
from network.client import Client, list_all
from wattloom.errors import WattloomError
from wattloom.file_locks import lock_file
from wattloom.form import FieldError
from wattloom.health import Part
from wattloom.logs import log
from wattloom.supervision import Supervisor, Task, running
from wattloom.toml_form import parse_form

SETTINGS: Final = "meter.toml"
COUNTED: Final = "registers.json"

ROUND_S: Final = 60
"""Interval at which the meter checks the ledger and delivers pending data, s."""

MAX_WAITING: Final = 10_000
AHEAD_S: Final = 60
"""How far the time in a message may be ahead of this machine's, s."""

CLOSEST_S: Final = 10
"""Of a reader's own messages, one in this many seconds is counted. Some readers publish every second."""

MAX_MISTAKES: Final = 50
"""Number of different mistakes in messages that are logged, each once."""


def _task(name: str, does: str) -> Task:
    return Task(Part.MARKET, name, "This meter's home.", "Remove the cause that the log names.", does=does)


COUNTING: Final = _task("meter_counting", "reads registers, and signs days")
DELIVERING: Final = _task("meter_delivering", "delivers signed days")
CERTIFYING: Final = _task("meter_certifying", "has its trees certified, and witnesses")
RECEIPTING: Final = _task("meter_receipts", "signs the receipts that its market asks for")
FOLLOWING: Final = _task("meter_following", "watches receipts for keys that another has used")


class MeterSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The contents of `meter.toml`; file paths are relative to that file.

    Fields
    ------
    chain_id, time_zone, slot_minutes : the same values as in the market's settings
    services : the identity service of the meter's own market, then any that the ledger does not list and at
        which it is a witness
    max_power_kw : registers that grow faster than this have jumped, and their day is not signed
    allow_standstill : whether days are signed on which both registers stand still, as in an empty flat
    allow_coarse_registers : whether days are signed although the registers count in large steps
    receipts_for_market : whether the market may ask for receipts; an agent at home needs only the folder
    reader : the reader's own topic and fields; None if it publishes Wattloom's messages
    """

    chain_id: str
    time_zone: str
    slot_minutes: Literal[15, 30, 60]
    gateways: Annotated[tuple[Address, ...], Meta(min_length=1)]
    gateway_ca: str
    services: Annotated[tuple[ServiceAddress, ...], Meta(min_length=1)]
    mqtt: BrokerSettings
    max_power_kw: Annotated[float, Meta(gt=0, le=100_000)] = MAX_POWER_KW
    allow_standstill: bool = False
    allow_coarse_registers: bool = False
    receipts_for_market: bool = True
    reader: ReaderSettings | None = None


def _read_settings(folder: Path) -> MeterSettings:
    file = folder / SETTINGS
    if not file.exists():
        raise MeterUnusable(f"{file}: is missing; write it with `wattloom market meter-settings`")
    try:
        return parse_form(files.read_public(file), MeterSettings)
    except FieldError as error:
        raise MeterUnusable(error.in_file(file)) from error


async def run_meter(folder: Path, *, password: str | None = None) -> None:
    """Run a meter until cancelled. It keeps counting and signing while market and ledger are unreachable."""
    settings = _read_settings(folder)
    tasks = Supervisor()
    with ExitStack() as stack:
        try:
            stack.enter_context(lock_file(folder / "run.lock"))
        except BlockingIOError:
            raise MeterUnusable(f"{folder}: another process runs this meter") from None
        process = _MeterProcess(folder, settings, password, stack)
        tasks.repeat_in_thread(FOLLOWING, process.follow, every_s=ROUND_S)
        async with running(
            tasks.repeat(DELIVERING, partial(asyncio.to_thread, process.deliver), every_s=1),
            tasks.repeat(CERTIFYING, partial(asyncio.to_thread, process.certify), every_s=ROUND_S),
            tasks.repeat(RECEIPTING, partial(asyncio.to_thread, process.answer), every_s=REPORTS_EVERY_S),
        ):
            await tasks.repeat(COUNTING, partial(asyncio.to_thread, process.count), every_s=1)


class _MeterProcess:
    """The recurring tasks of one meter, each of which runs in its own thread."""

    def __init__(self, folder: Path, settings: MeterSettings, password: str | None, stack: ExitStack) -> None:
        self._folder = folder
        self._settings = settings
        self._password = password
        self._calendar = SlotCalendar(time_zone(settings.time_zone), 60 * settings.slot_minutes)
        self._meter = RunningMeter(folder, password=password)
        self._roots = load_roots(folder / settings.gateway_ca)
        if not (folder / STATE_FILE).exists():
            Meter.prepare(folder, chain_id=settings.chain_id)
        with open_meter(folder, password=password) as meter:
            if meter.chain_id != settings.chain_id:
                raise MeterUnusable(
                    f"{folder}: was prepared for the ledger {meter.chain_id}, not {settings.chain_id}"
                )
            if meter.discarded:
                log.warning(
                    "the folder was restored, or moved without its rollback counter, so the meter signs no "
                    "receipts until it has new keys",
                    counter=str(counter_path(folder)),
                )
        self._services = [stack.enter_context(each.connect(folder)) for each in settings.services]
        self._counter = FilteredCounter()
        self._waiting = queue.Queue[RegisterMessage](MAX_WAITING)
        with suppress(FileNotFoundError, msgspec.DecodeError):  # then counting begins anew
            self._counter = msgspec.json.decode((folder / COUNTED).read_bytes(), type=FilteredCounter)
        self._limits = ReaderLimits(
            settings.max_power_kw, settings.allow_standstill, settings.allow_coarse_registers
        )
        self._reader = settings.reader and ReaderFields(settings.reader)
        self._taken_s = 0.0
        self._heard_at_s = time.monotonic()
        self._reported = set[tuple[date, str]]()
        self._identity: ClientIdentity | None = None
        self._mistakes = set[str]()
        self._deliver_at_s = 0.0
        self._height = 0
        serial = parse_device(MeterIdentity.load(folder, password=password).certificate).serial
        self._name = name = re.sub(r"[/+#]", "-", serial)  # these characters are special in an MQTT topic
        own_topic = settings.reader.topic if settings.reader else ""
        self._broker = stack.enter_context(
            closing(Broker(settings.mqtt, folder, home=name, own_topic=own_topic))
        )
        self._topic = own_topic or self._broker.topic(name, "telemetry")
        self._broker.listen(name, self._on_message)
        log.info("the meter runs", lfdi=self._meter.lfdi, topic=self._topic)

    def _on_message(self, _below: str, payload: bytes, is_retained: bool) -> None:
        now_s = time.time()
        try:
            reader = self._reader
            registers = (
                reader.registers(payload) if reader else msgspec.json.decode(payload, type=RegisterMessage)
            )
            if registers is None:
                return
            if (at_s := registers.at_s or now_s) > now_s + AHEAD_S:
                remedy = "check the clocks" if reader else "give at_s in Unix seconds"
                raise MeterError(f"its time is in the future; {remedy}")
            if reader and 0 <= at_s - self._taken_s < CLOSEST_S:
                return
            if registers.at_s or not is_retained:  # a retained message may be of any age
                self._waiting.put_nowait(replace(registers, at_s=at_s))
                self._heard_at_s = time.monotonic()
                self._taken_s = at_s
        except (msgspec.DecodeError, UnicodeError, RecursionError, MeterError, queue.Full) as error:
            if str(error) not in self._mistakes and len(self._mistakes) < MAX_MISTAKES:
                self._mistakes.add(str(error))
                remedy = (
                    '; publish such as {"import_wh": 1520}, or name its fields under [reader] in meter.toml'
                )
                log.warning("a message is left out%s", "" if self._reader else remedy, reason=str(error))

    def count(self) -> None:
        """Process new register readings: store each completed slot, and sign each completed day."""
        while not self._waiting.empty():
            message = self._waiting.get()
            for found in list(self._counter.take(message, self._calendar, self._limits)):
                if isinstance(found, ReaderFault):
                    self._report(found, self._calendar.day(int(message.at_s)))
                else:
                    self._read(*found)
            if self._waiting.empty():
                files.replace(self._folder / COUNTED, msgspec.json.encode(self._counter), mode=files.PRIVATE)
        self._broker.check()
        self._broker.check_subscription(self._name)
        if time.monotonic() - self._heard_at_s > BRIDGED_S:
            raise MeterError(
                f"no registers have come on {self._topic} for "
                f"{BRIDGED_S // 60} minutes; check the reader, its topic, and the broker's access rules"
            )

    def _read(self, start_s: int, net_wh: int) -> None:
        try:
            # The slot may have been read before a crash.
            with self._meter.open() as meter, suppress(AlreadyRead):
                meter.read(slot_start_s=start_s, slot_s=self._calendar.slot_s, net_wh=[net_wh])
            self._sign(start_s)
        except MeterError as error:
            log.warning("a slot has no reading", reason=str(error))

    def _report(self, fault: ReaderFault, day: date) -> None:
        """Log a reader's fault, once a day."""
        if (day, fault.reason) in self._reported:
            return
        self._reported = {each for each in self._reported if each[0] == day} | {(day, fault.reason)}
        if fault.breaks_series:
            log.warning(
                "a slot has no reading, so its day is not signed", seen_on=str(day), reason=fault.reason
            )
        else:
            log.warning("a message is left out", reason=fault.reason)

    def _sign(self, start_s: int) -> None:
        """Sign a slot's day if it is complete. Also sign the day before, in case a crash prevented that."""
        day = self._calendar.day(start_s)
        for signed_day in (day - timedelta(days=1), day):
            if self._meter.sign_day(slots := self._calendar.slots_of(signed_day)) and start_s == slots[-1]:
                self._deliver_at_s = 0.0
                log.info("a day is signed", day=str(signed_day))

    def deliver(self) -> None:
        """Enrol or renew if necessary, and deliver the signed days.

        This happens at once after a day was signed, and otherwise once per round.
        """
        if time.monotonic() < self._deliver_at_s:
            return
        self._deliver_at_s = time.monotonic() + ROUND_S
        try:
            self._identity = self._meter.enrol(self._services[0], now_s=int(time.time()))
            if days := self._meter.deliver_days(self._services[0]):
                log.info("signed days are delivered", days=days)
        except WattloomError:
            self._deliver_at_s = time.monotonic() + ROUND_S / 6
            raise

    def answer(self) -> None:
        """Sign the receipts that the meter's own market asks for. No other service may ask for any."""
        if self._identity is None:
            return
        if not self._settings.receipts_for_market:
            self._meter.decline_receipts(self._services[0])
        elif receipts := self._meter.sign_receipts(self._services[0]):
            log.info("receipts are signed", receipts=receipts)

    def certify(self) -> None:
        """Work towards this meter's certificate of existence, and act as a witness for other meters."""
        if self._identity is None:
            return
        with self._client(self._identity) as client, ExitStack() as stack:
            ledger = client.describe()
            now_s = ledger.block_time_s
            epochs = open_epochs(client, now_s)
            meter, faults = self._meter, []
            steps: list[Callable[[], object]] = [partial(meter.enlist, epochs, client)]
            steps += [partial(meter.certify, each, client, self._services[0], now_s=now_s) for each in epochs]
            steps += [partial(meter.witness, epochs, client, each) for each in self._services]
            if meter.is_witness(epochs):
                for service in self._other_services(client, parse(self._identity.certificate).organisation):
                    steps.append(partial(meter.witness, epochs, client, stack.enter_context(service)))
            for step in steps:
                try:
                    step()
                except WattloomError as error:  # an unreachable service must not block the others
                    faults.append(error)
        if faults:
            raise faults[0]

    def _other_services(self, client: Client, own_organisation: str) -> Iterator[IdentityClient]:
        """Yield the identity services that other members have published, unless the settings name them."""
        named = {each.address for each in self._settings.services}
        for member in list_all(client, "registry:list_servers", PageOfServers(), MemberServers):
            contact = member.identity
            if (
                contact is not None
                and member.organisation != own_organisation
                and contact.address not in named
            ):
                with suppress(IdentityRejected):  # one member's damaged root must not stop the others
                    yield IdentityClient(contact.address, ca_certificate=to_pem((contact.tls_root,)))

    def follow(self) -> None:
        """Discard the meter's key trees if the ledger shows that somebody else has signed with them."""
        if self._identity is None:
            return
        with self._client(self._identity) as client:
            if not self._height:
                described = client.describe()
                drawn = [each.epoch.drawn_height for each in open_epochs(client, described.block_time_s)]
                self._height = min(filter(None, [*drawn, described.height]), default=1)
            for event in client.events(self._height, contract=vouching.CONTRACT, name=vouching.RECEIVED):
                with self._meter.open() as meter:
                    if trees := meter.heed([event.read(Received)]):
                        log.error("another has used this meter's keys", discarded_trees=trees)
                self._height = event.height

    def _client(self, identity: ClientIdentity) -> Client:
        settings = self._settings
        return Client(
            settings.gateways, ca_certificate=self._roots, identity=identity, chain_id=settings.chain_id
        )
