"""Services to the grid: demand response and reserve, promised by homes and paid by a grid operator."""
