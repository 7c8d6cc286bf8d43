"""The servers that a load test starts, their members, and the resources that they use."""
