"""What an agent at home checks for itself: its bills, the billed energy, and its neighbours' keys."""
