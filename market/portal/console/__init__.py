"""The console: what staff and auditors see of market, network and ledger. Only `grid` changes anything."""
