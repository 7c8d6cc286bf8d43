"""Remove each guard in turn, and list those whose removal fails no test.

`switches.py` finds the guards and makes them removable, `trials.py` runs the tests, and `__main__.py` is the
command. `exceptions.toml` lists the guards that no input can need.
"""
