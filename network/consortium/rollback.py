"""Discards a stopped node's results of its last block, so that it executes that block again.

The validators sign a block's results only in the next block. The block itself and the record of the node's
votes stay as they are.
"""

import shutil

from chaincode.api.records import encode
from network.application.committed import BLOCK_TIME
from network.application.rules import installed_rules, open_state
from network.block_records import TABLES, read_record, remove_record
from network.cometbft.engine_process import roll_back_engine
from network.consortium.errors import NotReady
from network.consortium.layout import NodeFolder
from network.consortium.processes import process_of
from network.state.dropped import roll_back_dropped
from network.state.key_history import roll_back_history
from network.state.store import META, Store


def roll_back(node: NodeFolder) -> int:
    """Return the height of the block that the node will execute at its next start. Repeating it is safe.

    Raises
    ------
    NotReady : the node runs, or does not have the block before its last
    NodeUnreadable, MachineFault : its stores cannot be changed, or its contracts cannot be loaded
    """
    if process_of(node) is not None:
        raise NotReady(f"{node.name} is running: stop it first")
    if not (node.state_path / "data.mdb").exists():
        raise NotReady(f"{node.name} has executed no block yet")
    with Store(node.state_path, tables=TABLES) as store:
        world = open_state(store, installed_rules())
        height = world.height
        with store.snapshot() as view:
            previous = read_record(view, height - 1)
        if previous is None:
            raise NotReady(
                f"{node.name} does not have block {height - 1}: fill it again from the other nodes"
            )
        engine_height = roll_back_engine(node.engine_data_path)
        if height > engine_height:
            shutil.rmtree(node.snapshots_path / str(height), ignore_errors=True)
            with store.batch() as batch:
                world.roll_back(batch)
                remove_record(batch, height)
                roll_back_dropped(batch, height)
                roll_back_history(batch)
                batch.put(META, BLOCK_TIME, encode(previous.time_s))
    node.disagreement_path.unlink(missing_ok=True)
    return engine_height + 1
