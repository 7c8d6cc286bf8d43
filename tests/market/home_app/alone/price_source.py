"""A stand-in for aWATTar's `GET /v1/marketdata`, with the fields of its documentation, on loopback."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, urlsplit

from wattloom.ports import LOOPBACK

CHEAP_PER_MWH, DEAR_PER_MWH = 20, 200
"""The prices before and after noon in UTC."""

HOUR_MS = 3_600_000


class MarketData(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.asked.append(self.path)
        query = dict(parse_qsl(urlsplit(self.path).query))
        hours = [
            {
                "start_timestamp": at_ms,
                "end_timestamp": at_ms + HOUR_MS,
                "marketprice": CHEAP_PER_MWH if at_ms // HOUR_MS % 24 < 12 else DEAR_PER_MWH,
                "unit": "Eur/MWh",
            }
            for at_ms in range(int(query["start"]), int(query["end"]), HOUR_MS)
        ]
        body = json.dumps({"object": "list", "data": hours}).encode() if self.server.status == 200 else b""
        self.send_response(self.server.status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextmanager
def running_price_source():
    """Yield the server; it has its `url`, the paths that were `asked`, and the `status` to answer with."""
    with HTTPServer((LOOPBACK, 0), MarketData) as server:
        server.url = f"http://{LOOPBACK}:{server.server_port}/v1/marketdata?start={{start_ms}}&end={{end_ms}}"
        server.asked, server.status = [], 200
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()
