"""An OpenADR 3.1 client (VEN): limits, events and calls come from the grid operator's server (VTN)."""
