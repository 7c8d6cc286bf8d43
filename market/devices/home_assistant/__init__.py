"""The link to Home Assistant: its entities, and the automation that releases them."""
