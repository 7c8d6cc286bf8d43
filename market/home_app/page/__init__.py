"""The family's page, served by the agent at home. See docs/reference/homes/agent-at-home.md."""
