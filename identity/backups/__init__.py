"""The encryption of backups, and the recovery code that opens them. Markets and nodes share both."""
