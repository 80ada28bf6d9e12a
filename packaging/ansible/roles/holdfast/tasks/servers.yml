# Takes the database servers to holdfast_mode. A command runs only if the cluster's state lacks its result.
- name: Describe each server
  ansible.builtin.set_fact:
    holdfast_server:
      address: "{{ holdfast_own_address }}:{{ holdfast_db_port | default(3306) }}"
      candidate: "{{ holdfast_candidate | default(true) | bool }}"

- name: Read the state of the cluster
  ansible.builtin.import_tasks: state.yml

- name: Install the package for the gates
  ansible.builtin.import_tasks: package.yml
  when:
    - inventory_hostname in holdfast_server_hosts
    - holdfast_mode == 'managed' or holdfast_server.address in holdfast_known | selectattr('gate') | map(attribute='address')

- name: Enter protected mode
  ansible.builtin.import_tasks: secret_command.yml
  vars:
    holdfast_step: source protect
    holdfast_argv: "{{ holdfast_protect }}"
    holdfast_on: "{{ holdfast_first }}"
    holdfast_password: "{{ holdfast_db_password }}"
    holdfast_may_fail: true # it reports semi-sync replicas, which are moved below
  run_once: true
  when: holdfast_mode == 'protected' and holdfast_status.mode == 'copy'

- name: Read the resulting mode
  ansible.builtin.import_tasks: state.yml

- name: Report a failure of holdfast source protect
  ansible.builtin.fail:
    msg: "{{ holdfast_output }}"
  run_once: true
  when: holdfast_mode == 'protected' and holdfast_status.mode == 'copy'

- name: Let the database servers admit the new nodes
  ansible.builtin.import_tasks: secret_command.yml
  vars:
    holdfast_step: source repair
    holdfast_argv: "{{ holdfast_cli + ['source', 'repair'] + holdfast_login }}"
    holdfast_on: "{{ holdfast_first }}"
    holdfast_password: "{{ holdfast_db_password }}"
  run_once: true
  when: holdfast_status.mode != 'copy' and holdfast_members is truthy and holdfast_node_hosts | difference(holdfast_members) is truthy

- name: Enter managed mode, or add candidates
  ansible.builtin.import_tasks: secret_command.yml
  vars:
    holdfast_step: source manage
    holdfast_argv: >-
      {{ ['holdfast', '-C', holdfast_name, 'source', 'manage', '--yes']
         + ([holdfast_source] + holdfast_new_candidates) | unique | list + holdfast_login + holdfast_manage_options }}
    holdfast_on: "{{ holdfast_first }}"
    holdfast_password: "{{ holdfast_db_password }}"
  run_once: true
  when: holdfast_mode == 'managed' and (holdfast_status.mode != 'managed' or holdfast_new_candidates is truthy)

- name: Read the new state of the cluster
  ansible.builtin.import_tasks: state.yml

- name: Attach the other replicas to the nodes
  ansible.builtin.import_tasks: secret_command.yml
  vars:
    holdfast_step: replica move
    holdfast_argv: >-
      {{ holdfast_cli + ['replica', 'move', '--yes'] + holdfast_new_replicas + holdfast_login + holdfast_move_options }}
    holdfast_on: "{{ holdfast_first }}"
    holdfast_password: "{{ holdfast_db_password }}"
  run_once: true
  when: holdfast_new_replicas is truthy

- name: Keep the source's settings across restarts
  ansible.builtin.import_tasks: server_options.yml
  when: holdfast_status.mode == 'protected' and holdfast_server.address == holdfast_source

- name: Install the missing gates
  when:
    - holdfast_mode == 'managed'
    - holdfast_server.address in holdfast_known | selectattr('candidate') | rejectattr('gate') | map(attribute='address')
  block:
    - name: Create a token
      ansible.builtin.import_tasks: secret_command.yml
      vars:
        holdfast_step: token create
        holdfast_argv: "{{ holdfast_cli + ['token', 'create', '--for', 'gate', '--uses', '1'] }}"
        holdfast_on: "{{ holdfast_first }}"

    - name: Install the gate
      ansible.builtin.import_tasks: secret_command.yml
      vars:
        holdfast_step: gate install
        holdfast_argv: >-
          {{ ['holdfast', 'gate', 'install', '--db-user', holdfast_local_db_user] + holdfast_gate_options }}
        holdfast_token: "{{ holdfast_answer.token }}"
        holdfast_password: "{{ holdfast_local_db_password }}"

- name: Wait until commits are protected, and an automatic failover is ready or off
  ansible.builtin.command:
    argv: "{{ holdfast_cli + ['status'] }}"
  delegate_to: "{{ holdfast_first }}"
  run_once: true
  register: holdfast_status_result
  changed_when: false
  until:
    - holdfast_status_result.rc == 0
    - holdfast_status.protected is true
    - holdfast_status.source.failover in ['ready', 'off']
  retries: 30
  delay: 2
