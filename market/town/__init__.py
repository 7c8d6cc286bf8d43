"""What a utility stores: a market's folder, with its settings, keys, ledger, records and readings."""
