"""The console: market, network and ledger pages for staff and auditors. Only `grid` changes anything."""
