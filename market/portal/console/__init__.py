"""The console: what staff and auditors see of market, network and ledger. It changes nothing."""
