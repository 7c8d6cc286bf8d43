"""Steps that bring a utility's records up to date."""
