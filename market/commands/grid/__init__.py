"""`wattloom grid`; `main` joins its commands."""
