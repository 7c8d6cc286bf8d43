"""`wattloom bill`; `main` joins its commands."""
