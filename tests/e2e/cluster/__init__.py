"""The nodes: members, leaders, disks and upgrades."""
