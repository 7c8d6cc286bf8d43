"""A Locust file that makes no request, and prints the interval between the due times of each schedule."""

from locust import runners, task

from loadtest.generator.measured_user import MeasuredUser
from loadtest.generator.plugin import pace


class Idler(MeasuredUser):
    @task
    def do_nothing(self):
        pass


def print_interval(due):
    first_s = next(due)
    print(f"interval {next(due) - first_s:.1f}", flush=True)  # noqa: T201 - the test reads it


runners.HEARTBEAT_LIVENESS = 600  # a slow machine must not change the number of workers
pace.play = print_interval
