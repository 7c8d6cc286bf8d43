"""Tests of what users install: the wheel, its extras and its imports."""
