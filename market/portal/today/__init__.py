"""The Today page: the current state, the next actions with their reasons, and yesterday's saving."""
