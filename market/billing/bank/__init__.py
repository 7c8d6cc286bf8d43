"""The utility's bank: the files that it gets, and the statements that it sends back."""
