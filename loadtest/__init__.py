"""Load tests of Wattloom's ledgers with Locust."""
