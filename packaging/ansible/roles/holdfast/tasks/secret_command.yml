# Runs the command holdfast_argv on the host holdfast_on, and registers holdfast_result.
#
# holdfast_password and holdfast_token go through standard input, because Ansible puts "environment" on a command
# line. The output is shown only after a failure, when it contains no token.
- name: Run holdfast {{ holdfast_step }}
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', holdfast_script, 'sh'] + holdfast_argv }}"
    stdin: "{{ holdfast_password | default('') }}\n{{ holdfast_token | default('') }}"
  vars:
    holdfast_script: IFS= read -r HOLDFAST_DB_PASSWORD; export HOLDFAST_DB_PASSWORD; exec "$@"
  delegate_to: "{{ holdfast_on | default(inventory_hostname) }}"
  throttle: 1
  no_log: true
  failed_when: false
  changed_when: "'--dry-run' not in holdfast_step"
  register: holdfast_result

- name: Report a failure of holdfast {{ holdfast_step }}
  ansible.builtin.fail:
    msg: "{{ holdfast_output }}"
  when: holdfast_result.rc | default(1) != 0 and holdfast_may_fail is undefined
