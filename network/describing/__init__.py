"""What a contract's functions take and give, in words: read from their records' types and docstrings."""
