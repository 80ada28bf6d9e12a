# The variables of the role, with their defaults.

# Required: the name of the cluster, and the .deb or .rpm on the control machine.
holdfast_name: ""
holdfast_package: ""

# protected or managed. The role never lowers the mode.
holdfast_mode: protected

holdfast_node_hosts: "{{ groups.holdfast_nodes }}"
# The first one must be the source until the cluster follows one.
holdfast_server_hosts: "{{ groups.holdfast_servers | default([]) }}"

# An existing administrator account on the servers, which can log in from the nodes.
holdfast_db_user: ops
holdfast_db_password: ""
# The administrator account on each server's local socket, for holdfast gate install.
holdfast_local_db_user: root
holdfast_local_db_password: ""

# Further arguments, such as [--semi-sync-timeout, 60s], [--manual] or [--unit, mysqld@shop].
holdfast_protect_options: []
holdfast_move_options: []
holdfast_manage_options: []
holdfast_gate_options: []

# MariaDB and MySQL 5.7 cannot persist the settings of protected mode. The source must read this file,
# and no later file may override it, except the gate's. By default it is in the server's last !includedir.
holdfast_server_options_file: "{{ holdfast_include_dir.stdout or '/etc/my.cnf.d' }}/zy-holdfast-{{ holdfast_name }}.cnf"

# Set these for each host, in the inventory:
#   holdfast_address    where the other hosts reach it (default: its inventory name)
#   holdfast_site       a node's data centre or zone
#   holdfast_db_port    a server's port (3306)
#   holdfast_candidate  may a replica become the source in managed mode? (true)
