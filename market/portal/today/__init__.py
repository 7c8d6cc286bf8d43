"""Today: what happens now, what comes next and why, and what yesterday has saved."""
