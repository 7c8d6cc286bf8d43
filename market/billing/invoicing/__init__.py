"""Monthly invoices from the ledger's bills: figures, corrections, numbers and stored documents."""
