"""Meter readings: the inbox of files, the readings that a day is billed by, and estimates."""
