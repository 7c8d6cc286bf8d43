"""A stand-in for evcc, on a clock that the test moves.

Its routes and answers follow server/openapi.yaml and openapi.state.yaml of evcc-io/evcc at b29b49e30. Its
behaviour follows server/http_site_handler.go, core/site_api.go and core/site_battery.go there.
"""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

from wattloom.ports import LOOPBACK

MODES = ["unknown", "normal", "hold", "charge", "holdcharge"]
CYCLE_S, WATCHDOG_S = 30, 60


class EvccSite:
    """A site with a lossless battery of 10 kWh and 4 kW. Discharge and import are positive.

    `own_mode` is what evcc chooses by itself, such as "hold" while a car charges.
    """

    def __init__(self):
        self.url, self.now_s, self.home_w, self.pv_w, self.soc = "", 0, 600.0, 0.0, 50.0
        self.is_controllable, self.has_soc, self.instead = True, True, None
        self.mode, self.external, self._set_s = "normal", None, None
        self.own_mode, self._watchdogs = "normal", 0
        self.inverter_writes, self.published = [], {}
        self._cycle()

    def wait(self, seconds):
        for _ in range(seconds):
            self.now_s += 1
            self.soc -= self.battery_w / 3_600 / 100
            if self._watchdogs and self._set_s is not None and self.now_s - self._set_s > WATCHDOG_S:
                self.external, self._watchdogs = "unknown", 0
            if self.now_s % CYCLE_S == 0:
                self._cycle()

    @property
    def battery_w(self):
        need_w = self.home_w - self.pv_w
        power_w = {"normal": need_w, "hold": min(need_w, 0), "charge": -4_000, "holdcharge": max(need_w, 0)}
        return min(max(power_w[self.mode], -4_000 * (self.soc < 100)), 4_000 * (self.soc > 0))

    def _cycle(self):
        """Read the meters, and only then set the mode, if it has changed."""
        device = {"name": "battery1", "power": self.battery_w, "controllable": self.is_controllable}
        device |= {"soc": self.soc, "capacity": 10} if self.has_soc else {}
        self.published = {
            "grid": {"name": "grid1", "power": self.home_w - self.pv_w - self.battery_w},
            "pvPower": self.pv_w,
            "pv": [{"name": "pv1", "power": self.pv_w}],
            "homePower": self.home_w,
            "battery": {"power": self.battery_w, "capacity": 10, "soc": self.soc, "devices": [device]},
        }
        wanted = "normal" if self.external in (None, "unknown") else self.external
        if self.external == "unknown" and self._set_s is not None:
            self._set_s = None  # only now does the next mode get a watchdog
        elif self.external in (None, "unknown"):
            wanted = self.own_mode
        if wanted != self.mode:
            self.mode = wanted
            self.inverter_writes.append(wanted)

    def answer(self, method, path):
        if self.instead is not None:
            return self.instead
        if (method, path) == ("GET", "/api/state"):
            state = {"loadpoints": [], "forecast": {}, "vehicles": {}, "interval": CYCLE_S}
            state |= {"batteryModeExternal": self.external} if self.external else {}
            return 200, state | {"batteryMode": self.mode} | self.published
        route, _, mode = path.rpartition("/")
        if (method, path) == ("DELETE", "/api/batterymode"):
            mode = "unknown"
        elif (method, route) != ("POST", "/api/batterymode"):
            return 404, "404 page not found"
        if mode not in MODES:
            return 400, {"error": f"{mode} does not belong to BatteryMode values"}
        if self.is_controllable:  # the handler drops the error
            if mode != "unknown":
                self._watchdogs += mode != self.external and self._set_s is None
                self._set_s = self.now_s
            self.external = mode
        return 200, MODES.index(self.external or "unknown")


@contextmanager
def running_evcc():
    site = EvccSite()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            status, body = site.answer(self.command, self.path)
            self.send_response(status)
            self.end_headers()
            self.wfile.write((body if isinstance(body, str) else json.dumps(body)).encode() + b"\n")

        do_POST = do_DELETE = do_GET  # noqa: N815 - the library's names

        def log_message(self, *_):
            pass

    with HTTPServer((LOOPBACK, 0), Handler) as server:
        site.url = f"http://{LOOPBACK}:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield site
        finally:
            server.shutdown()
            thread.join()
