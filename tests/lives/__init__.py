"""A random search that lives through the months of a small market, and checks every cent.

| part | job |
|---|---|
| `machine.py` | draws the steps of a life |
| `actions/` | what people do: each action drives the real market, and tells the model |
| `model/` | what must be true, by the manual alone; it imports nothing of Wattloom |
| `checks.py` | compares the market with the model after each step |
| `beginning.py`, `ending.py` | the first days of each life, and its last, when all money must come back |
| `clerk.py` | runs commands, with their previews, refusals and kills |
| `life.py` | holds one life's market and model together, and takes a step |
| `rig/` | runs the real market in this process, on a simulated clock |
| `story.py` | prints and shortens the steps that led to a failure |
| `__main__.py` | searches with new seeds, for `make search` |
"""
