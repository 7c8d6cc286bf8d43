import subprocess
import sys

from tests.support.cpu_time import used_cpu_s

WORK_THEN_WAIT = """
import time
while time.process_time() < 0.3:
    pass
print(flush=True)
input()
"""


def test_the_time_of_a_child_counts_while_it_runs_and_after_it_has_ended():
    began_s = used_cpu_s()
    command = [sys.executable, "-c", WORK_THEN_WAIT]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        child.stdout.readline()
        while_running_s = used_cpu_s() - began_s
        child.communicate(b"\n")
    assert while_running_s > 0.25
    assert used_cpu_s() - began_s > 0.25
