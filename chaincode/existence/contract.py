"""The `existence` contract: its functions, and the roles that may call them."""

from chaincode.api import Contract
from chaincode.api.versions import EARLY_EPOCHS
from chaincode.existence import epochs, trees, witnesses

existence = Contract(
    "existence", summary="Trees of meters' one-time keys, who vouches for them, and which keys are spent."
)

existence.transaction(roles=["registrar"])(epochs.open_epoch)
existence.transaction(roles=["registrar"], since=EARLY_EPOCHS)(epochs.open_early_epoch)
existence.transaction(roles=["registrar"])(witnesses.revoke_meter)
existence.transaction(roles=["registrar"])(witnesses.dismiss)
existence.transaction()(witnesses.enlist)
existence.transaction()(trees.request_trees)
existence.transaction()(trees.report_silence)
existence.transaction(roles=["relayer"])(trees.publish)
existence.transaction(roles=["relayer"])(trees.spend)
existence.timer(epochs.draw)
existence.timer(epochs.choose_signers)
existence.timer(epochs.prune)
existence.query()(epochs.newest_epoch)
existence.query()(epochs.read_epoch)
existence.query()(epochs.read_tally)
existence.query(since=EARLY_EPOCHS)(epochs.read_early_start)
existence.query()(witnesses.list_roll)
existence.query()(witnesses.read_witness)
existence.query()(trees.read_tree_request)
existence.query()(trees.read_tree)
