"""The migration steps of the database of portal accounts, in order."""
