"""Payments through the utility's bank: SEPA files, bank statements, and open items."""
