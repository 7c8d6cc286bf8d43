"""Billing: period bills (`bills`), monthly invoices (`invoicing`, `pdf`) and payments (`bank`)."""
