"""The checks of a town: `checks.Health` gives the one list that commands, pages and metrics present."""
