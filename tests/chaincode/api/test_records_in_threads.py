"""Threads that are the first to read a type of record; msgspec before 0.23 ends the process there."""

import subprocess
import sys

# msgspec hashes the inner type while it builds the outer one. At that point the second thread decodes.
RACE = """
import threading
from chaincode.api.records import Record, decode

found = []

def read():
    found.append(decode(b'{"last":7}', Outer).last)

class Interrupting(type):
    def __hash__(cls):
        if waiting:
            second = waiting.pop()
            second.start()
            second.join()
        return id(cls)

waiting = []

class Inner(metaclass=Interrupting):
    pass

class Outer(Record, frozen=True, kw_only=True):
    first: Inner = None
    last: int

waiting.append(threading.Thread(target=read))
read()
print(found)
"""


def test_a_thread_reads_a_record_whose_type_another_thread_is_still_building():
    done = subprocess.run([sys.executable, "-c", RACE], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "[7, 7]\n"), done.stderr
