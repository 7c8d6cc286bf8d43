"""EMHASS's planner behind JSON lines, for `benchmarks.against_emhass`; it runs under EMHASS's own Python.

The first line of input holds changes to EMHASS's default configuration, and the first line of output its
version. Each further line asks for one plan, and is answered with the plan's first slot and its CPU time.
"""

import asyncio
import json
import logging
import sys
import time
from importlib.metadata import version
from pathlib import Path
from typing import Any

import pandas as pd  # type: ignore[import-not-found, import-untyped, unused-ignore]
from emhass import optimization, utils  # type: ignore[import-not-found]

BUY, SELL = "unit_load_cost", "unit_prod_price"


async def build_planner(changes: dict[str, Any]) -> Any:  # noqa: ANN401 - EMHASS is not installed beside us
    """Return one `Optimization` for all plans; EMHASS's server reuses it in the same way."""
    logger = logging.getLogger("emhass")
    root = Path(utils.__file__).parent
    paths = {
        "root_path": root,
        "data_path": root / "data",
        "associations_path": root / "data/associations.csv",
    }
    config = await utils.build_config(paths, logger, root / "data/config_defaults.json") | changes
    params = await utils.build_params(paths, {"time_zone": "UTC"}, config, logger)
    return optimization.Optimization(
        *utils.get_yaml_parse(params, logger), BUY, SELL, "profit", paths, logger
    )


def first_slot(planner: Any, asked: dict[str, Any]) -> dict[str, float]:  # noqa: ANN401
    """Plan once, and return the first slot's powers, W; charging and import are positive."""
    began_s = time.process_time()
    slots = len(asked["buy"])
    index = pd.date_range(
        pd.Timestamp(asked["start_s"], unit="s", tz="UTC"), periods=slots, freq=planner.freq
    )
    plan = planner.perform_naive_mpc_optim(
        pd.DataFrame({BUY: asked["buy"], SELL: asked["sell"]}, index),
        pd.Series(asked["sun_w"], index),
        pd.Series(asked["load_w"], index),
        slots,
        soc_init=asked["level"],
        soc_final=asked["reserve"],
    )
    if planner.optim_status != "Optimal":
        raise SystemExit(f"EMHASS has found no plan: {planner.optim_status}")
    battery_w = -float(plan["P_batt"].iloc[0])
    grid_w = float(plan["P_grid"].iloc[0])
    return {"battery_w": battery_w, "grid_w": grid_w, "cpu_s": time.process_time() - began_s}


if __name__ == "__main__":
    built = asyncio.run(build_planner(json.loads(input())))
    print(json.dumps(version("emhass")), flush=True)
    for line in sys.stdin:
        print(json.dumps(first_slot(built, json.loads(line))), flush=True)
