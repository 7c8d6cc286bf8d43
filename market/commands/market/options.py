"""Options of all commands that create a market."""

from typing import Annotated

import typer

BatchOrders = Annotated[
    bool,
    typer.Option(
        "--batch-orders",
        help="Send the hosted homes' orders of a new peer-to-peer market in batches, which is recommended. "
        "Default: a transaction for each order.",
    ),
]
