"""Market: what homes have agreed on, their own orders, and private trades."""
