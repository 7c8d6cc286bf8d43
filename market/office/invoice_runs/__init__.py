"""A run of invoices: its months, its plan, its report, and the process that does it."""
