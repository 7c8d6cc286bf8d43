"""A bridge that connects simulated devices to an MQTT broker."""

import json

from paho.mqtt.client import Client
from paho.mqtt.enums import CallbackAPIVersion

from tests.market.devices.rig import eventually
from wattloom.ports import LOOPBACK

RELEASE = {"battery_w": None, "car_w": None, "heat_pump_c": None, "valid_s": 0}


class Bridge:
    """The devices' side: publishes, and keeps every message on a topic that ends with `set` or `start`."""

    def __init__(self, port):
        self.heard, self.is_listening = [], False
        self._client = client = Client(CallbackAPIVersion.VERSION2)
        client.on_connect = lambda *_: client.subscribe([("wattloom/+/set", 0), ("wattloom/+/start", 0)])
        client.on_subscribe = lambda *_: setattr(self, "is_listening", True)
        client.on_disconnect = lambda *_: setattr(self, "is_listening", False)
        client.on_message = lambda _, __, each: self.heard.append((each.topic, json.loads(each.payload)))
        client.reconnect_delay_set(1, 1)
        client.connect(LOOPBACK, port)
        client.loop_start()
        eventually(lambda: self.is_listening)

    def publish(self, payload, topic="wattloom/anna/telemetry", *, retain=False):
        """Return True, so that it can stand in front of a condition."""
        self._client.publish(
            topic, payload if isinstance(payload, bytes) else json.dumps(payload), retain=retain
        )
        return True

    def close(self):
        self._client.disconnect()
        self._client.loop_stop()
        self._client.reinitialise()  # closes the sockets that paho leaves to the garbage collector
