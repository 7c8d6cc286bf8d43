"""Services to the grid: baselines, proofs of delivery, and what a grid operator does."""
