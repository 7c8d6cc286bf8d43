"""The health checks of a market: `checks.Health` gives the one list that commands, pages and metrics show."""
