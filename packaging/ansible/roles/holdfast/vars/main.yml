# Values that the tasks derive from the inventory and from the cluster's answers.
holdfast_cli: [holdfast, -C, "{{ holdfast_name }}", --format, json]
holdfast_login: [--db-user, "{{ holdfast_db_user }}"]
holdfast_package_copy: /var/cache/holdfast-packages/{{ holdfast_package | basename }}
holdfast_own_address: "{{ holdfast_address | default(inventory_hostname) }}"

holdfast_members: "{{ holdfast_configs.results | selectattr('stat.exists') | map(attribute='item') | list }}"
# Commands run on an existing member. So a reinstalled first host does not create a second cluster.
holdfast_first: "{{ (holdfast_members + holdfast_node_hosts) | first }}"
holdfast_node_options: >-
  {{ ['--name', holdfast_name, '--address', holdfast_own_address]
     + (['--site', holdfast_site] if holdfast_site is defined else []) }}

holdfast_output: "{{ holdfast_result.stdout_lines | default([]) + holdfast_result.stderr_lines | default([]) }}"
holdfast_answer: "{{ holdfast_result.stdout | from_json }}"
holdfast_status: "{{ holdfast_status_result.stdout | from_json }}"
holdfast_known: "{{ holdfast_known_result.stdout | from_json | rejectattr('role', 'eq', 'reader') | list }}"

holdfast_wanted: >-
  {{ holdfast_server_hosts | intersect(ansible_play_hosts) | map('extract', hostvars, 'holdfast_server') | list }}
holdfast_source: >-
  {{ holdfast_status.source.address if holdfast_status.source
     else hostvars[holdfast_server_hosts[0]].holdfast_server.address }}
holdfast_protect: >-
  {{ holdfast_cli + ['source', 'protect', holdfast_source, '--yes'] + holdfast_login + holdfast_protect_options }}
holdfast_candidates: "{{ holdfast_wanted | selectattr('candidate') | map(attribute='address') | list }}"
holdfast_new_candidates: >-
  {{ holdfast_candidates | difference(holdfast_known | selectattr('candidate') | map(attribute='address') | list) }}
holdfast_new_replicas: >-
  {{ holdfast_wanted | map(attribute='address') | list
     | difference(holdfast_known | map(attribute='address') | list + [holdfast_source]) }}
