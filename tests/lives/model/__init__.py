"""What must be true, by the manual alone. Nothing here imports Wattloom. Money is in cents."""
