"""`make reproduce`: the experiments of all five papers, and one report of their headline figures."""
