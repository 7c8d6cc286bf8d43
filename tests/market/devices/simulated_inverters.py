"""A maker's inverter with a battery, as its integration sees it; runs under Home Assistant's own Python.

Usage: simulated_inverters.py MAKE HTTP_PORT MODBUS_PORT. `GET /truth` tells a test what the device does.
Addresses and encodings are those of the integrations' libraries: solaredged, fronius-modbus and
fronius-solarapi. A battery follows at once, its level stands still, and no command times out.
"""

import asyncio
import struct
import sys

from aiohttp import web
from fronius_modbus.testing import build_sunspec_map
from pymodbus.constants import ExcCodes
from pymodbus.server import ModbusTcpServer
from pymodbus.simulator import DataType, SimData, SimDevice

LOOPBACK = "127.0.0.1"
SUN_W, USE_W, FULL_W, LEVEL_PERCENT = 1_500, 600, 5_120, 50
SPARE_W = SUN_W - USE_W


def text(value):
    return struct.unpack(">16H", value.encode().ljust(32, b"\0"))


def swapped_float(value):
    return struct.unpack("<2H", struct.pack("<f", value))


class Inverter:
    """Holding registers, and a record of the writes. `battery_w` is positive while it charges."""

    def __init__(self, registers):
        self.registers, self.first, self.powers_w = registers, {}, []

    def put(self, address, *words):
        self.registers.update({address + offset: word & 0xFFFF for offset, word in enumerate(words)})

    async def access(self, _function, start, address, count, served, values):
        addresses = range(address, address + count)
        if any(each not in self.registers for each in addresses):
            return ExcCodes.ILLEGAL_ADDRESS
        if values:
            before = {each: self.registers[each] for each in addresses}
            self.put(address, *values)
            if not self.takes(address):
                self.registers.update(before)
                return ExcCodes.ILLEGAL_VALUE
            self.first = before | self.first
            self.powers_w.append(self.battery_w)
        served[address - start : address - start + count] = [self.registers[each] for each in addresses]
        return None

    async def truth(self, _request):
        """Answer with the power, that after each write since the last answer, and the changed registers."""
        changed = {k: self.registers[k] for k, word in self.first.items() if self.registers[k] != word}
        powers_w, self.powers_w = self.powers_w, []
        return web.json_response({"battery_w": self.battery_w, "powers_w": powers_w, "changed": changed})

    def routes(self):
        return [web.get("/truth", self.truth)]


class SolarEdge(Inverter):
    """A three-phase inverter with meter and battery. Its owner has lowered both limits of the battery."""

    CONTROL_MODE, AC_CHARGE_POLICY, DEFAULT_MODE, COMMAND_MODE = 57348, 57349, 57354, 57357
    CHARGE_LIMIT, DISCHARGE_LIMIT = 57358, 57360

    def __init__(self):
        super().__init__(dict.fromkeys([*range(40000, 40297), *range(57344, 57364), *range(57600, 57736)], 0))
        self.put(40000, 0x5375, 0x6E53, 1, 65, *text("SolarEdge"), *text("SE10K-RWS48BEN4"))
        self.put(40052, *text("7E000001"), 1, 103, 50)
        self.put(40107, 4)  # producing
        self.put(40121, 1, 65, *text("WattNode"), *text("WND-3Y-400-MB"))
        self.put(40171, *text("M000001"), 2, 203, 105)
        self.put(40295, 0xFFFF, 0)
        self.put(57600, *text("BYD"), *text("LVS 12.0"), *text("1.0"), *text("B000001"))
        self.put(57666, *swapped_float(10_000), *swapped_float(FULL_W), *swapped_float(FULL_W))
        self.put(57730, *swapped_float(100), *swapped_float(LEVEL_PERCENT))
        self.put(self.CONTROL_MODE, 1)  # maximize self-consumption; charging from the grid is disabled
        self.put(self.DEFAULT_MODE, 0, 3_600, 0, 0, *swapped_float(4_800), *swapped_float(4_600))
        self.takes(self.CONTROL_MODE)

    def takes(self, _address):
        charge_w, discharge_w = (
            min(struct.unpack("<f", struct.pack("<2H", self.registers[k], self.registers[k + 1]))[0], FULL_W)
            for k in (self.CHARGE_LIMIT, self.DISCHARGE_LIMIT)
        )
        by_command = {
            0: 0,  # solar power only
            1: 0,  # charge from clipped solar power
            2: min(SUN_W, charge_w),
            3: charge_w if self.registers[self.AC_CHARGE_POLICY] else min(SUN_W, charge_w),
            4: -discharge_w,  # maximize export
            5: 0,  # minimize import, of which there is none
            7: min(SPARE_W, charge_w),  # maximize self-consumption
        }
        is_remote = self.registers[self.CONTROL_MODE] == 4
        self.battery_w = round(by_command[self.registers[self.COMMAND_MODE]]) if is_remote else SPARE_W
        for inverter_power in (40083, 40100):  # AC and DC; the battery hangs on the DC side
            self.put(inverter_power, SUN_W - self.battery_w)
        self.put(40206, SPARE_W - self.battery_w)  # the meter counts export as positive
        self.put(57716, *swapped_float(self.battery_w))
        return True


class Fronius(Inverter):
    """A GEN24: readings by the Solar API, and control by SunSpec's storage model, 124."""

    def __init__(self):
        registers = build_sunspec_map(
            [], include_mppt_model=False, storage_wcha_max=FULL_W, storage_min_reserve=5
        )
        super().__init__(registers)
        storage = max(registers) - 1 - 26  # the last model before the end marker
        assert registers[storage] == 124
        self.StorCtl_Mod, self.OutWRte, self.InWRte, self.ChaGriSet = (storage + k for k in (5, 12, 13, 17))
        self.put(self.OutWRte, 10_000, 10_000)
        self.takes(self.StorCtl_Mod)

    def takes(self, address):
        """Keep the power between the enabled limits, which take effect when they are enabled again."""
        charge_w, discharge_w = (
            ((self.registers[rate] ^ 0x8000) - 0x8000) * FULL_W / 10_000
            if self.registers[self.StorCtl_Mod] & bit
            else FULL_W
            for rate, bit in ((self.InWRte, 1), (self.OutWRte, 2))
        )
        if charge_w + discharge_w < 0:
            return False
        if address == self.StorCtl_Mod:
            self._wanted_w = min(max(SPARE_W, -discharge_w), charge_w)
        self.battery_w = round(min(self._wanted_w, FULL_W if self.registers[self.ChaGriSet] else SUN_W))
        return True

    async def version(self, _request):
        return web.json_response({"APIVersion": 1, "BaseURL": "/solar_api/v1/"})

    async def solar_api(self, request):
        site = {"Mode": "bidirectional", "Meter_Location": "grid", "P_PV": SUN_W, "P_Load": -USE_W}
        site |= {"P_Akku": -self.battery_w, "P_Grid": self.battery_w - SPARE_W}
        details = {"Manufacturer": "BYD", "Model": "BYD Battery-Box Premium HV", "Serial": "P030T020"}
        data = {
            "GetInverterInfo.cgi": {"1": {"DT": 1, "UniqueID": "12345678", "CustomName": "GEN24"}},
            "GetInverterRealtimeData.cgi": {"PAC": {"Unit": "W", "Value": SUN_W - self.battery_w}},
            "GetMeterRealtimeData.cgi": {},
            "GetOhmPilotRealtimeData.cgi": {},
            "GetPowerFlowRealtimeData.fcgi": {"Version": "12", "Site": site},
            "GetStorageRealtimeData.cgi": {
                "0": {"Controller": {"Details": details, "StateOfCharge_Relative": LEVEL_PERCENT}}
            },
        }.get(request.match_info["request"])
        status = {"Code": 11, "Reason": "not supported"} if data is None else {"Code": 0}
        head = {"Status": status, "Timestamp": "2026-03-02T12:00:00+00:00"}
        return web.json_response({"Head": head, "Body": {"Data": data or {}}})

    def routes(self):
        return [
            *super().routes(),
            web.get("/solar_api/GetAPIVersion.cgi", self.version),
            web.get("/solar_api/v1/{request}", self.solar_api),
        ]


async def serve(inverter, http_port, modbus_port):
    first, last = min(inverter.registers), max(inverter.registers)
    block = SimData(first, values=[0] * (last - first + 1), datatype=DataType.REGISTERS)
    device = SimDevice(id=1, simdata=[block], action=inverter.access)
    await ModbusTcpServer(device, address=(LOOPBACK, modbus_port)).serve_forever(background=True)
    application = web.Application()
    application.add_routes(inverter.routes())
    await (runner := web.AppRunner(application)).setup()
    await web.TCPSite(runner, LOOPBACK, http_port).start()
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(serve({"solaredge": SolarEdge, "fronius": Fronius}[sys.argv[1]](), *map(int, sys.argv[2:])))
