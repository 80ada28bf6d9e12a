# Upgrades the existing nodes one at a time, and creates the missing ones.
- name: Install the package
  ansible.builtin.import_tasks: package.yml

- name: Start the existing nodes
  ansible.builtin.systemd:
    name: holdfast@{{ holdfast_name }}
    enabled: true
    state: started
  when: inventory_hostname in holdfast_members

- name: Restart outdated nodes, each when its cluster can run without it
  ansible.builtin.command: holdfast --format json restart --all --outdated
  throttle: 1
  when: inventory_hostname in holdfast_members
  register: holdfast_result
  changed_when: "'restarted' in holdfast_answer.clusters | default([]) | map(attribute='state')"

- name: Create the cluster
  ansible.builtin.import_tasks: secret_command.yml
  vars:
    holdfast_step: init
    holdfast_argv: "{{ ['holdfast', 'init', '--expires', '1m'] + holdfast_node_options }}"
  when: inventory_hostname == holdfast_first and holdfast_members | length == 0

- name: Add the other nodes
  when: inventory_hostname not in holdfast_members + [holdfast_first]
  block:
    - name: Create a token
      ansible.builtin.import_tasks: secret_command.yml
      vars:
        holdfast_step: token create
        holdfast_argv: "{{ holdfast_cli + ['token', 'create', '--for', 'node', '--uses', '1'] }}"
        holdfast_on: "{{ holdfast_first }}"

    - name: Join the cluster
      ansible.builtin.import_tasks: secret_command.yml
      vars:
        holdfast_step: join
        holdfast_argv: "{{ ['holdfast', 'join', holdfast_answer.join_address] + holdfast_node_options }}"
        holdfast_token: "{{ holdfast_answer.token }}"

- name: Wait until each node has joined
  ansible.builtin.command:
    argv: "{{ holdfast_cli + ['member', 'list'] }}"
  register: holdfast_result
  changed_when: false
  until:
    - holdfast_result.rc == 0
    - "'leader' in holdfast_answer | map(attribute='state')"
    - holdfast_answer | selectattr('self') | selectattr('role', 'in', ['voter', 'standby']) | list | length == 1
  retries: 30
  delay: 2
