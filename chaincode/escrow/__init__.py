"""The SPB escrow: money is held for a private trade, and paid when a meter has received the energy.

SPB is the Secure Private Blockchain of Dorri et al. (2018), arXiv 1812.08315. Read the modules in this order:

1. `contract` lists the functions, and who may call them.
2. `purses` issues the anonymous keys that hold a buyer's money.
3. `statements` has the commitment to pay, which the nodes of `hold_nodes` sign off the ledger.
4. `payments` pays against a meter's receipt. Begin with `settle`.

The package `chaincode/existence` checks that the receipt comes from a genuine meter.
"""
