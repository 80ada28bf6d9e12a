# Installs or upgrades the nodes first, and then the database hosts.
- name: Check the variables
  ansible.builtin.assert:
    quiet: true
    that:
      - holdfast_name not in ['', 'holdfast'] # the package has a holdfast.conf
      - holdfast_package.endswith(('.deb', '.rpm'))
      - holdfast_mode in ['protected', 'managed']
      - not ansible_check_mode # each step depends on the result of the previous one

- name: Find the existing nodes
  ansible.builtin.stat:
    path: /etc/holdfast/{{ holdfast_name }}.conf
  loop: "{{ holdfast_node_hosts }}"
  delegate_to: "{{ item }}"
  run_once: true
  register: holdfast_configs

- name: Set up the nodes
  ansible.builtin.import_tasks: nodes.yml
  when: inventory_hostname in holdfast_node_hosts

- name: Set up the database servers
  ansible.builtin.import_tasks: servers.yml
  when: holdfast_server_hosts | length > 0
