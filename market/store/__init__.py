"""The read model: what pages show of the ledger, in a database that may be deleted at any time."""
