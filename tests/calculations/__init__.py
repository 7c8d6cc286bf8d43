"""Bills worked out from the manual alone, with which tests compare the product."""
