"""A clerk's work on a town, for pages and commands alike: customers, moves, invoices and the bank."""
