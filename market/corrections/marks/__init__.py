"""Record the readings, moves and prices that have changed after their bills became final."""
