"""Meter readings: the inbox, the import of a file, the readings that a day is billed by, and estimates."""
