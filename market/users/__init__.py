"""The database of the portal's users: their accounts, ways to sign in, permissions and choices."""
