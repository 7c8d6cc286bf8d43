"""Alembic migrations of the utility's records database."""
