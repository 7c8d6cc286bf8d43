"""Runs a real market in this process: its clock, its service, its commands and its pages."""
