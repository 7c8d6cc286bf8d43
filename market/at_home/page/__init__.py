"""The family's page, served by the agent at home. See docs/how-to/family/page-at-home.md."""
