"""A period's bills on the ledger: settling it, statements, archives and proofs."""
