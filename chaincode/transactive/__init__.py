"""The ADMM contract: homes send the trades that they want, and the contract updates the prices.

The scheme is that of Yang and Wang (2020), arXiv 2010.13265, and Yang et al. (2021), arXiv 2106.02529. Read
the modules in this order:

1. `admm` has the dual update. Begin with `update_exchange`.
2. `contract` lists the functions, and who may call them.
3. `sessions`, `rounds`, `confirming` and `settlement` follow a session from the invitation to the payment.
4. `masked` is the form that a running market uses. Its `update` makes the same step from masked sums.
"""
