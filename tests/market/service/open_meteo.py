"""A stand-in for Open-Meteo's forecast API on loopback.

Parameters and errors follow `openapi/forecast.yml` of github.com/open-meteo/open-meteo. The answer
follows `Sources/App/Helper/Writer/JsonWriter.swift`. Radiation is the mean of the hour before each time.
"""

import json
import threading
from contextlib import contextmanager
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

DAY_S = 86_400


def forecast_for(query, now_s, mean_w_per_m2):
    """Return the answer to a query; `mean_w_per_m2` gives the mean of the hour that begins at a time."""
    assert query["hourly"] == "shortwave_radiation"
    assert query.get("timezone", "GMT") == "GMT"
    today_s = now_s // DAY_S * DAY_S
    first_s = today_s - int(query.get("past_days", 0)) * DAY_S
    times = range(first_s, today_s + int(query.get("forecast_days", 7)) * DAY_S, 3_600)
    time_format = query.get("timeformat", "iso8601")
    as_text = [f"{datetime.fromtimestamp(each, UTC):%Y-%m-%dT%H:%M}" for each in times]
    return {
        "latitude": float(query["latitude"]),
        "longitude": float(query["longitude"]),
        "generationtime_ms": 0.05,
        "utc_offset_seconds": 0,
        "timezone": "GMT",
        "timezone_abbreviation": "GMT",
        "elevation": 179.0,
        "hourly_units": {"time": time_format, "shortwave_radiation": "W/m²"},
        "hourly": {
            "time": list(times) if time_format == "unixtime" else as_text,
            "shortwave_radiation": [mean_w_per_m2(each - 3_600) for each in times],
        },
    }


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        server, url = self.server, urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        server.queries.append(query)
        if url.path != "/v1/forecast":
            status, answer = 404, {"error": True, "reason": "Not Found"}
        elif server.refusal:
            status, answer = server.refusal[0], {"error": True, "reason": server.refusal[1]}
        else:
            status, answer = 200, forecast_for(query, server.now_s, server.mean_w_per_m2)
        if server.is_stalled:
            server.stopped.wait()
            return
        body = server.spoil(answer) or json.dumps(answer, ensure_ascii=False).encode()
        self.send_response(status)
        if status == 303:  # as `ApiKeyManager.swift` answers a key at the free address
            self.send_header("Location", f"https://customer-api.example.invalid{self.path}")
        self.send_header("Content-Type", "application/json; charset=utf-8")
        self.send_header("Transfer-Encoding", "chunked")  # the real server streams its answer
        self.end_headers()
        self.wfile.write(b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body))

    def log_message(self, *_arguments):
        pass


@contextmanager
def open_meteo(now_s, mean_w_per_m2):
    """Yield the server. Tests may set `refusal`, `is_stalled`, or `spoil`, which changes the answer."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        server.url = f"http://127.0.0.1:{server.server_port}/v1/forecast"
        server.now_s, server.mean_w_per_m2, server.queries = now_s, mean_w_per_m2, []
        server.refusal, server.is_stalled, server.spoil = None, False, lambda _answer: None
        server.stopped = threading.Event()
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield server
        finally:
            server.stopped.set()
            server.shutdown()
            thread.join()
