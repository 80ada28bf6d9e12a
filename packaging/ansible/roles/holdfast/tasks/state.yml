# Asks the cluster, for holdfast_status and holdfast_known.
- name: Read the known servers
  ansible.builtin.command:
    argv: "{{ holdfast_cli + ['server', 'list'] }}"
  delegate_to: "{{ holdfast_first }}"
  run_once: true
  register: holdfast_known_result
  changed_when: false
  until:
    - holdfast_known_result.rc == 0
    - holdfast_known | selectattr('confirmed', 'defined') | rejectattr('confirmed') | list | length == 0
  retries: 30
  delay: 2

- name: Read the status
  ansible.builtin.command:
    argv: "{{ holdfast_cli + ['status'] }}"
  delegate_to: "{{ holdfast_first }}"
  run_once: true
  register: holdfast_status_result
  changed_when: false
  until:
    - holdfast_status_result.rc == 0
    - holdfast_status.mode is not none
  retries: 30
  delay: 2
