"""Billing: period bills (`bills`), monthly invoices (`invoicing`, `pdf`) and payments (`bank`).

The deadline for corrections is in `bills.correction_deadline`, and the payout limit in `bank.payout_limit`.
"""
