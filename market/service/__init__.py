"""The market that runs by itself: a utility's duties, each day at their times."""
