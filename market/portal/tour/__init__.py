"""The start page of a demo and its tour, which no other portal has. Begin with `page`, and then `steps`."""
