"""The Market pages: agreed trades, a home's own orders, and private trades."""
