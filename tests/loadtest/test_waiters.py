"""Native threads that wait for greenlets, in a process of their own because they never end."""

import subprocess
import sys

PROGRAM = """
from gevent import monkey; monkey.patch_all()
import gevent
from loadtest.generator.waiters import SimpleQueue, WaitingThreads

threads, boxes = WaitingThreads(), [SimpleQueue() for _ in range(50)]
waiting = [gevent.spawn(threads.apply, box.get) for box in boxes]
gevent.sleep(0)
waiting[0].kill()
for number in reversed(range(50)):  # the last ends first, so none may queue behind another
    boxes[number].put(number)
    waiting[number].join()
assert [each.value for each in waiting[1:]] == list(range(1, 50))
try:
    threads.apply(int, ("no number",))
except ValueError:
    print(threads.apply(int, ("7",)))
"""


def test_each_greenlet_gets_its_own_result_or_error_and_a_killed_one_disturbs_none():
    ended = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "7\n", "")
