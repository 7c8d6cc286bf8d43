"""`wattloom market`; `main` joins its commands."""
