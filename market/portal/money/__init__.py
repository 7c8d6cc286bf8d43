"""Money: bills down to each slot, and one period beside another."""
