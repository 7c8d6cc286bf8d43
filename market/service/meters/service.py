"""Run the market's identity service, and look after its certified meters in rounds."""

import asyncio
import math
import time
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from typing import Final

from chaincode.existence.records import EarlyStart, Epoch, Spend
from identity.client import IdentityClient
from identity.credentials import load_roots
from identity.service import lookups
from identity.service.server import IdentityServer
from identity.tls import extend_tls
from identity.wire import identity_pb2 as wire
from market.endpoint import Endpoint
from market.households.household import Household
from market.readings import meter_enrolment as enrolment
from market.service.health.moment import some_of
from market.service.hosting import Houses, SimulatedHouses
from market.service.meters.deliveries import Deliveries
from market.service.meters.receipts import SILENT_S, ReceiptRequests
from market.service.meters.registry import MarketParts, MeterRegistry
from market.service.meters.simulated import SimulatedMeters
from market.smart_meter.receipt_messages import ReceiptRequest
from market.smart_meter.relay import Relay
from market.storage.clock import ReplayClock
from market.storage.records.certified_meters import CertifiedMeter
from network.client import Client
from network.identity_publishing import LedgerPublisher
from wattloom.health import Part, State
from wattloom.messages import Message, Text
from wattloom.processes import check_stop
from wattloom.rpc.server import ANY_PORT
from wattloom.supervision import Task

ROUND_S: Final = 10
"""Interval of a live service's rounds, s."""

RELAYS_EVERY_S: Final = 900
"""Interval at which key trees are published in a batch, so that timing reveals little about a meter, s."""

ANNOUNCED_WITHIN_S: Final = 60
INSTALLED_AT_ONCE: Final = 200

METERS: Final = Task(
    Part.MARKET,
    "meter_service",
    "Homes with certified meters: they may be billed by files or estimates, and get no keys for receipts.",
    "Remove the cause that the check names. Meters deliver their days again by themselves.",
    does="the identity service runs, and the ledger knows the certified meters",
    fails_as=State.WARNING,
)


@dataclass(frozen=True, slots=True)
class _Started:
    folder: enrolment.MarketIdentityFolder
    server: IdentityServer
    deliveries: Deliveries
    service: IdentityClient
    relay: Relay
    simulated: SimulatedMeters | None


class MeterService:
    """Runs the tasks for certified meters once a manufacturer is trusted. Its faults never block a duty."""

    def __init__(self, market: MarketParts, endpoint: Endpoint, houses: Houses) -> None:
        self._market = market
        self._endpoint = endpoint
        self._simulates = isinstance(houses, SimulatedHouses)
        self._registry = MeterRegistry(market)
        self._stack = AsyncExitStack()
        self._busy = asyncio.Lock()
        self._started: _Started | None = None
        self._rounds: asyncio.Task[None] | None = None
        self._relayed_s = 0

    @property
    def address(self) -> str | None:
        """host:port of the identity service, while it runs."""
        return None if self._started is None else self._started.server.address

    async def keep_up(self) -> None:
        """In a simulation, run one round now; otherwise make sure that rounds run in the background."""
        if self._simulates or isinstance(self._market.clock, ReplayClock):
            await self._round()
        elif self._rounds is None:
            self._rounds = asyncio.create_task(self._repeat())

    async def before_bills(self) -> None:
        """Run one round of the meter tasks, which also checks the ledger for revocations."""
        await self._round(asks_ledger=True)

    async def close(self) -> None:
        """Stop the rounds and the identity service."""
        if self._rounds is not None:
            self._rounds.cancel()
            await asyncio.wait([self._rounds])
        await self._stack.aclose()

    async def epoch(self) -> Epoch | None:
        """Return the epoch whose keys sign receipts now."""
        epochs = await self._registry.open_epochs()
        return next((each for each in epochs if each.starts_at_s <= self._market.clock.seconds()), None)

    async def can_sign(self, home: Household) -> bool:
        """Tell whether a home's certified meter runs, and has a key left for a receipt."""
        meter = enrolment.certified_meter(self._market.records, home)
        if meter is None or self._started is None or (epoch := await self.epoch()) is None:
            return False
        return self._started.deliveries.receipts.keys_left(meter.lfdi, epoch.number) > 0

    async def receipt(self, home: Household, subject: str, most_wh: int, delivery: range) -> Spend | None:
        """Ask a home's meter to sign for the energy drawn in a delivery; None until it has, so ask again."""
        own = self._started
        meter = enrolment.certified_meter(self._market.records, home)
        if meter is None or own is None or (epoch := await self.epoch()) is None:
            return None
        request = ReceiptRequest(
            epoch=epoch.number,
            subject=subject,
            most_wh=most_wh,
            starts_at_s=delivery.start,
            ends_at_s=delivery.stop,
        )
        receipts = own.deliveries.receipts
        # A simulation's clock does not wait for the meter's next call, so the meter calls now.
        if receipts.ask(meter.lfdi, request) is None and own.simulated is not None:
            await asyncio.to_thread(own.simulated.sign_receipts, meter.lfdi, home, self._market.today())
        return receipts.ask(meter.lfdi, request)

    async def _repeat(self) -> None:
        while True:
            await self._round()
            await asyncio.sleep(max(ROUND_S / self._market.clock.pace, 1.0))

    async def _round(self, *, asks_ledger: bool = False) -> None:
        if not enrolment.has_identity_service(self._market.town):
            return
        tasks = self._market.tasks
        async with self._busy:
            try:
                self._started = self._started or await self._start()
                faults = await self._work(self._started, asks_ledger=asks_ledger)
            except Exception as error:  # noqa: BLE001 - whatever it is, homes are billed
                check_stop()
                tasks.fails(METERS, error)
            else:
                tasks.report(METERS.warning(some_of(faults)) if faults else METERS.ok(METERS.does))

    async def _start(self) -> _Started:
        market, town, endpoint = self._market, self._market.town, self._endpoint
        folder = enrolment.MarketIdentityFolder(town)
        servers = town.settings.servers
        usual_address = ANY_PORT if town.is_simulated else servers.listening(servers.identity_port)
        address = town.settings.meters.address or usual_address
        receipts = ReceiptRequests(silent_s=math.inf if self._simulates else SILENT_S)
        registrar = market.member("registrar")
        deliveries = Deliveries(town, market.records, registrar, market.clock.seconds, receipts)
        async with AsyncExitStack() as stack:
            extend_tls(folder.tls_path, now_s=int(time.time()))
            publisher = LedgerPublisher(endpoint.client(town.member("registrar")))
            stack.push_async_callback(publisher.close)
            server = IdentityServer(folder, publisher, address=address, host=deliveries, clock=endpoint.clock)
            stack.callback(server.register.database.close)
            await server.start()
            stack.push_async_callback(server.stop)
            roots = load_roots(folder.tls_path / "tls-ca.pem")
            own_address = server.address.replace("0.0.0.0:", "127.0.0.1:").replace("[::]:", "[::1]:")
            service = stack.enter_context(IdentityClient(own_address, ca_certificate=roots))
            relayer = enrolment.relayer(town)
            client = stack.enter_context(
                Client(
                    endpoint.addresses,
                    ca_certificate=endpoint.ca_certificate,
                    identity=relayer,
                    clock=endpoint.clock,
                )
            )
            simulated = SimulatedMeters(town, market.records, client, service) if self._simulates else None
            if simulated is not None:
                stack.callback(simulated.stop)
            self._stack = stack.pop_all()
        return _Started(folder, server, deliveries, service, Relay(deliveries.outbox, client), simulated)

    async def _work(self, own: _Started, *, asks_ledger: bool) -> list[Text]:
        market = self._market
        now_s = int(self._market.clock.seconds())
        if (roots := own.folder.manufacturers()) != own.deliveries.manufacturers:
            own.deliveries.manufacturers = roots
            own.server.reload()
        if asks_ledger:
            extend_tls(own.folder.tls_path, now_s=int(time.time()))
        removed = await self._registry.voted_out(roots)
        own.deliveries.voted_out = removed
        trusted = {name: root for name, root in roots.items() if name not in removed}
        faults = await self._registry.add_manufacturers(trusted)
        meters = await asyncio.to_thread(market.records.certified_meters)
        if own.simulated is not None and not faults:
            valid = [
                meter for meter in meters if meter.revoked_s is None and meter.manufacturer not in removed
            ]
            faults += await asyncio.to_thread(own.simulated.enrol, valid, now_s=int(self._endpoint.clock()))
            with suppress(TimeoutError):
                await asyncio.wait_for(own.server.outbox.drained(), ANNOUNCED_WITHIN_S)
        faults += [
            Message(
                "the manufacturer %(name)s was voted out; revoke its meters, and delete its file in "
                "identity/manufacturers",
                name=name,
            )
            for name in removed
        ]
        enrolled = await self._follow_revocations(own, meters, asks_ledger=asks_ledger)
        await self._registry.end_certificates(meters)
        if own.simulated is not None:
            faults += await asyncio.to_thread(own.simulated.sign_days, market.today())
        waiting = self._registry.installations(enrolled)
        for first in range(0, len(waiting), INSTALLED_AT_ONCE):
            some = (self._registry.install(*each) for each in waiting[first : first + INSTALLED_AT_ONCE])
            faults += filter(None, await asyncio.gather(*some))
        own.deliveries.in_service = {each.lfdi for each in enrolled if each.manufacturer not in removed}
        if enrolled:
            # The minutes of an early epoch are too short for rounds that come once a slot, or in fast time.
            is_real_time = self._rounds is not None and market.clock.pace == 1
            await self._registry.open_epoch(may_be_early=is_real_time)
        if own.simulated is not None:
            faults += await asyncio.to_thread(own.simulated.certify, now_s=now_s)
            faults += await asyncio.to_thread(own.simulated.report, own.deliveries.in_service)
        epochs = await self._registry.open_epochs() if enrolled else []
        await self._note_readiness(own, enrolled, epochs)
        if now_s >= self._relayed_s + _relays_every_s(epochs) and any(own.deliveries.outbox.glob("*.json")):
            self._relayed_s, relayed = now_s, await asyncio.to_thread(own.relay.run)
            faults += [
                Message("the ledger refuses a meter's tree: %(code)s", code=code)
                for code in set(relayed.refused.values())
            ]
        return faults + [each.text for each in own.server.outbox.tasks.checks() if each.state is not State.OK]

    async def _note_readiness(self, own: _Started, meters: list[CertifiedMeter], epochs: list[Epoch]) -> None:
        """Store each change in whether a meter can sign receipts, for the portal and the health checks."""
        market = self._market
        enlisted = len(meters)
        if epochs and not any(each.drawn for each in epochs):  # other members' meters are drawn too
            start = await market.utility.evaluate("existence:read_early_start", None, EarlyStart)
            enlisted = max(enlisted, start.witnesses)
        fruitful = _with_witnesses(epochs, enlisted=enlisted)
        for meter in meters:
            found = own.deliveries.receipts.readiness(meter, fruitful, now_s=market.clock.seconds())
            if found != meter.readiness:
                await asyncio.to_thread(market.records.change_meter, meter.lfdi, readiness=found)

    async def _follow_revocations(
        self, own: _Started, meters: list[CertifiedMeter], *, asks_ledger: bool
    ) -> list[CertifiedMeter]:
        """Synchronise revocations between records and identity service; return the meters on the ledger."""
        market, enrolled = self._market, []
        present = await asyncio.to_thread(lookups.present_certificates, own.server.register.database)
        valid = {
            each.lfdi: present[each.lfdi].certificate_id
            for each in meters
            if each.lfdi in present and each.revoked_s is None
        }
        on_ledger = await self._registry.revoked(valid) if asks_ledger and valid else set()
        for meter in (each for each in meters if each.lfdi in present):
            certificate = present[meter.lfdi]
            if meter.revoked_s is None and (certificate.is_revoked or meter.lfdi in on_ledger):
                enrolment.revoke_meter(market.town, market.records, meter, now_s=int(market.clock.seconds()))
            elif meter.revoked_s is None:
                enrolled += [meter] if certificate.is_announced else []
            elif not certificate.is_revoked:
                registrar = market.town.member("registrar")
                reason = wire.REASON_UNSPECIFIED
                await asyncio.to_thread(
                    own.service.revoke, registrar, certificate.certificate_id, reason=reason
                )
        return enrolled


def _relays_every_s(epochs: list[Epoch]) -> int:
    """Return the relay's interval; it runs at least three times between choice of signers and start."""
    return min([RELAYS_EVERY_S, *((each.starts_at_s - each.answers_until_s) // 3 for each in epochs)])


def _with_witnesses(epochs: list[Epoch], *, enlisted: int) -> list[Epoch]:
    """Return the epochs that have enough witnesses, or will probably have them at their draw."""
    last_drawn = [each for each in epochs if each.drawn][-1:]
    expected = max([enlisted, *(len(each.witnesses) for each in last_drawn)])
    return [each for each in epochs if each.needed <= (len(each.witnesses) if each.drawn else expected)]
