"""A Locust file whose user cannot begin, and whose event loop still runs while the process exits."""

import atexit

import gevent
from locust import task

from loadtest.generator.measured_user import MeasuredUser

atexit.register(gevent.sleep, 0.3)


class Unprepared(MeasuredUser):
    def prepare(self):
        gevent.sleep(0.1)
        raise ConnectionError("no server")

    @task
    def rest(self):
        pass
