"""`wattloom loadtest`: measure throughput and latency, compare reports, and size machines."""

from loadtest.commands.rehearsal import rehearse, serve
from loadtest.commands.reports import check, compare, size
from loadtest.commands.runs import locustfile, matrix, run
from wattloom.terminal import Commands

app = Commands(
    "loadtest",
    help="Measure throughput and latency with Locust, and size machines for a number of homes.",
    panels={
        "Run tests": ("run", "matrix", "locustfile"),
        "Rehearse on your servers": ("rehearse", "serve"),
        "Use reports": ("size", "check", "compare"),
    },
)

for _command in (run, matrix, locustfile, rehearse, serve, size, check, compare):
    app.command()(_command)
