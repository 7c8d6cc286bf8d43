"""`wattloom home`."""
