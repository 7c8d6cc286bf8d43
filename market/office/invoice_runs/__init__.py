"""Runs of invoices: `run.py` has the steps, and `process.py` runs them in the background.

`scope.py` chooses the months, `months.py` reads a month's bills, `run_plan.py` makes the invoices, and
`report.py` describes the result. An invoice gets its number from the `Issuer` in
`market.billing.invoicing.issuer`.
"""
