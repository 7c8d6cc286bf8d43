"""The service: the process of `wattloom market serve`, which performs a utility's duties on schedule."""
