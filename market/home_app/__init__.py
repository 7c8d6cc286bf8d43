"""The agent at home, `wattloom home`: one household's own process, with its key, devices and plans."""
