"""The stored state of a utility's market: settings, keys, ledger and records.

All of it lives in one directory, which the manual and these docstrings call the market folder. The class
`Town`, variables named `town` and the option `--town` all stand for that directory.
"""
