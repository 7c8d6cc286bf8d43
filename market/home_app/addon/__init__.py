"""The add-on for Home Assistant OS: one process with the agent, and its set-up in the browser."""
