"""The certified meters of a simulation: reference meters that are fed the simulated houses' readings."""

import threading
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import date, timedelta
from functools import partial
from itertools import takewhile
from pathlib import Path
from typing import Final

from identity.client import IdentityClient
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.readings.meter_enrolment import SIMULATED_METERS
from market.smart_meter.running import RunningMeter, open_epochs
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.certified_meters import CertifiedMeter
from network.client import Client
from wattloom.errors import WattloomError
from wattloom.messages import Message, Text

AT_ONCE: Final = 32
"""Meters that work at the same time, so that their transactions share blocks."""

VOLUNTEERS: Final = 5
"""Simulated meters of a town that enlist as witnesses; each needs an RSA key, which is slow to make."""

LOOKS_BACK_DAYS: Final = 2


def simulated_folder(town: Town, lfdi: str) -> Path:
    """Return the folder of a simulated meter."""
    return town.path / SIMULATED_METERS / lfdi


class SimulatedMeters:
    """Runs a simulation's meters, which call the identity service as real ones do, over one connection.

    Each method blocks, and returns what has gone wrong for single meters.
    """

    def __init__(self, town: Town, records: Records, client: Client, service: IdentityClient) -> None:
        self._town = town
        self._records = records
        self._client = client
        self._service = service
        self._running: dict[str, RunningMeter] = {}
        self._ids: dict[str, str] = {}
        self._signed: dict[date, set[str]] = {}
        self._reported: set[str] = set()
        self._peers: list[IdentityClient] = []
        self._stopped = threading.Event()

    def stop(self) -> None:
        """Start no further step of any meter."""
        self._stopped.set()
        for peer in self._peers:
            peer.close()

    def enrol(self, meters: Sequence[CertifiedMeter], *, now_s: int) -> list[Text]:
        """Set the meters that run from now on, and enrol those that are new."""
        self._ids = {each.lfdi: each.meter for each in meters}
        self._running = {lfdi: each for lfdi, each in self._running.items() if lfdi in self._ids}
        folders = (simulated_folder(self._town, lfdi) for lfdi in self._ids if lfdi not in self._running)

        def start(meter: RunningMeter) -> None:
            meter.enrol(self._service, now_s=now_s)
            self._running[meter.lfdi] = meter

        return self._each(start, [RunningMeter(folder) for folder in folders if folder.exists()])

    def sign_days(self, today: date) -> list[Text]:
        """Sign and deliver the days that the simulation has finished."""
        days = [today - timedelta(days=back) for back in range(LOOKS_BACK_DAYS, 0, -1)]
        self._signed = {day: self._signed.get(day, set()) for day in days}
        return [fault for day in days for fault in self._sign(day)]

    def _sign(self, day: date) -> list[Text]:
        slots = self._town.settings.slots_of(day)
        signed = self._signed[day]
        if not (waiting := [each for each in self._running.values() if each.lfdi not in signed]):
            return []
        counted = self._records.readings(slots.start, slots.start + 1, source=Source.METER).get(slots.start)
        if not counted:
            return []
        homes = {each.meter: each.home for each in self._records.households() if each.takes_part(day)}
        net_wh = {each.lfdi: _measured(counted.get(homes.get(self._ids[each.lfdi], ""))) for each in waiting}

        def sign(meter: RunningMeter) -> None:
            meter.sign_day(slots, net_wh[meter.lfdi])
            meter.deliver_days(self._service)
            signed.add(meter.lfdi)

        return self._each(sign, [each for each in waiting if len(net_wh[each.lfdi]) == len(slots)])

    def sign_receipts(self, lfdi: str, home: Household, today: date) -> None:
        """Let one meter catch up with its readings, and then fetch and answer the market's requests."""
        if (meter := self._running.get(lfdi)) is not None:
            self.read_slots(lfdi, home, today)
            meter.sign_receipts(self._service)

    def read_slots(self, lfdi: str, home: Household, today: date) -> None:
        """Let one meter read the slots that have ended, as it must before a receipt."""
        for day in (today - timedelta(days=1), today):
            slots = self._town.settings.slots_of(day)
            found = self._records.readings(slots.start, slots.start + 1, source=Source.METER, home=home.home)
            if net_wh := _measured(found.get(slots.start, {}).get(home.home)):
                with RunningMeter(simulated_folder(self._town, lfdi)).open() as meter:
                    if len(meter.net_wh(slots)) < len(net_wh):
                        meter.read(slot_start_s=slots.start, slot_s=slots.step, net_wh=net_wh)

    def certify(self, *, now_s: int) -> list[Text]:
        """Let each meter take the next step towards its certificate of existence, and witness for others."""
        client = self._client
        meters = [self._running[lfdi] for lfdi in self._ids if lfdi in self._running]
        epochs = open_epochs(client, now_s)
        if not self._peers:
            self._peers = [each.connect(self._town.path) for each in self._town.settings.meters.peers]
        volunteers = [each for each in meters[:VOLUNTEERS] if each.may_enlist(epochs)]
        faults = self._each(partial(RunningMeter.enlist, epochs=epochs, client=client), volunteers)
        busy = {
            each.lfdi for each in meters for now in epochs if now.epoch.drawn and each.has_work_in(now.epoch)
        }
        for now in epochs:
            step = partial(RunningMeter.certify, now=now, client=client, service=self._service, now_s=now_s)
            faults += self._each(step, [each for each in meters if each.has_work_in(now.epoch)])
        asked = [now for now in epochs if any(each.awaits_witnesses(now.epoch) for each in meters)]
        coming = [now for now in epochs if now_s < now.epoch.starts_at_s]
        for service, some in ((self._service, asked), *((each, coming) for each in self._peers)):
            drawn = {witness.lfdi for now in some for witness in now.epoch.witnesses}
            answer = partial(RunningMeter.witness, epochs=some, client=client, service=service)
            faults += self._each(answer, [each for each in meters if each.lfdi in drawn])
        self._reported -= busy  # only these can have new keys, so the others save their calls
        return faults

    def report(self, in_service: set[str]) -> list[Text]:
        """Let the meters report their keys to the market, if these may have changed."""

        def report(meter: RunningMeter) -> None:
            meter.sign_receipts(self._service)
            self._reported.add(meter.lfdi)

        due = (self._running.keys() & in_service) - self._reported
        return self._each(report, [self._running[lfdi] for lfdi in due])

    def _each(self, step: Callable[[RunningMeter], object], meters: Iterable[RunningMeter]) -> list[Text]:
        def attempt(meter: RunningMeter) -> Text:
            try:
                if not self._stopped.is_set():
                    step(meter)
            except WattloomError as error:
                return Message(
                    "the simulated meter %(meter)s: %(reason)s", meter=self._ids[meter.lfdi], reason=error
                )
            return ""

        with ThreadPoolExecutor(AT_ONCE) as pool:
            return list(filter(None, pool.map(attempt, meters)))


def _measured(reading: Reading | None) -> list[int]:
    """Return the energy of a day's first slots, as far as they were counted without a gap."""
    if reading is None:
        return []
    return reading.net_wh[: len(list(takewhile(lambda mark: mark == Quality.MEASURED, reading.quality)))]
