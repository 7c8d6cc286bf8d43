import subprocess
import sys

import psutil
import pytest
from prometheus_client import CollectorRegistry

from wattloom.process_metrics import CPU, MEMORY, ProcessMetrics

WORK = "import time\nwhile time.process_time() < 0.3: pass\nprint(flush=True)\ninput()"


@pytest.mark.skipif(sys.platform != "linux", reason="the metrics are read from /proc")
def test_the_cpu_time_of_a_child_counts_while_it_runs_and_after_it_has_ended():
    registry = CollectorRegistry()
    registry.register(ProcessMetrics())

    def read(metric, process):
        return registry.get_sample_value(metric, {"process": process})

    before_s = read(CPU, "children")
    with subprocess.Popen(
        [sys.executable, "-c", WORK], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as child:
        child.stdout.readline()
        running_s = read(CPU, "children")
        assert running_s - before_s >= 0.27
        assert read(MEMORY, "children") >= 0.9 * psutil.Process(child.pid).memory_info().rss
        child.communicate(b"\n")
    assert read(CPU, "children") >= running_s - 0.02  # the kernel rounds to its ticks
    least_s = sum(psutil.Process().cpu_times()[:2])
    main_s = read(CPU, "main")
    assert least_s - 0.001 <= main_s <= sum(psutil.Process().cpu_times()[:2]) + 0.001
