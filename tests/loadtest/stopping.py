"""Stop a user at each turn of the event loop, and print how many requests were sent and counted."""

import json
import sys

import gevent
from gevent.pool import Group
from locust import task
from locust.env import Environment

from loadtest.generator.measured_user import MeasuredUser


class Sender(MeasuredUser):
    sent = 0

    def send(self):
        self.sent += 1
        gevent.sleep(0)
        gevent.sleep(0)

    @task
    def send_two_requests(self):
        for name in ("first", "second"):
            with self.measure("test", name, self.send):
                pass


def stop_after(turns):
    environment = Environment()
    counted = []
    environment.events.request.add_listener(lambda name, **_: counted.append(name))
    user = Sender(environment)
    running = user.start(Group())
    for _ in range(turns):
        gevent.sleep(0)
    user.stop()
    running.join()
    return user.sent, len(counted)


if __name__ == "__main__":
    json.dump([stop_after(turns) for turns in range(1, 12)], sys.stdout)
