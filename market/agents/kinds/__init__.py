"""What planning does differently for each kind of device; `planner` has the interface."""
