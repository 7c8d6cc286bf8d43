"""Daily bills: a utility opens a period with its prices, commits to the readings, and bills each home.

A home pays its tariff for the metered energy, less its rebate from sharing and its gain from trades. The
ledger stores hashes, sums and amounts, but never a reading. Read the modules in this order:

1. `contract` lists the functions, and who may call them. `records` has what they take and store.
2. `periods` opens a period, and `prices` has its prices. `closes_s` in `kept` is the deadline for its
   readings and corrections.
3. `readings` stores the hashes of the readings.
4. `itemise` in `slot_bill` computes a slot's bill. It draws on `sharing` for the rebate, on `by_meter` for
   trades, and on `stand_ins` where neighbours cover missed trades. `billing` adds up a home's period.
5. `settlement` takes the community's sums and each home's amount, and moves the money.
6. `firm_trades` has what the auction reports, `connection` limits it, and `gain_caps` caps what it can gain.

The other modules serve special cases:

- Trades between utilities: `net_trades`, `across`, `missed_debts` and `counted_misses`.
- Joint communities: `charters`, `joint_sharing`, `matching` and `joint_debts`.
- Communities that bill by the grid operator's split: `official_split` and `late_periods`.
- Old periods: `archive`.
"""
