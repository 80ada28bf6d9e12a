"""A cheap version of each limit that a large installation has met."""
