"""A Locust file whose server takes a tenth of a second for each request."""

import time

from locust import task

from loadtest.generator.measured_user import MeasuredUser


class Waiter(MeasuredUser):
    @task
    def wait_for_answer(self):
        with self.measure("test", "answer", lambda: time.sleep(0.1)):
            pass
