"""Read a utility's meter files, of any size, in bounded memory.

Read `parsing`, `home_checks` and `joined_files`.
"""
