"""Late changes and corrections. The ledger's bills become final, so invoices make up for later changes.

`marks` records what has changed, `amounts` prices it, and `decisions` holds what a clerk does about it.
These folders stand in different layers of `market/README.md`, because an import of readings sets a mark,
while a decision needs the readings. `docs/design.md` follows a correction through them.
"""
