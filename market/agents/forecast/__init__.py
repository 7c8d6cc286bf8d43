"""Forecasts of a home's use, sun and weather, and the history that they come from."""
