"""Migrations of the database of portal accounts."""
