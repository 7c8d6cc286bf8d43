"""A clerk's work, shared by pages and commands: customers, moves, invoices and the bank."""
