"""Accounts, sign-in, roles and access control."""
