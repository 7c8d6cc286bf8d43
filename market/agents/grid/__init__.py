"""A home's part in grid limits, demand response and reserve."""
