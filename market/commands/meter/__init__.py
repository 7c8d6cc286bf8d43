"""`wattloom meter`; `main` joins its commands."""
