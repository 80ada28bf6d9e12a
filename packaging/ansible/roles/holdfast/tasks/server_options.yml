# Writes the settings of protected mode that MariaDB and MySQL 5.7 cannot persist. Runs for the current source.
- name: Ask for the settings
  ansible.builtin.import_tasks: secret_command.yml
  vars:
    holdfast_step: source protect --dry-run
    holdfast_argv: "{{ holdfast_protect + ['--dry-run'] }}"
    holdfast_on: "{{ holdfast_first }}"
    holdfast_password: "{{ holdfast_db_password }}"

- name: Put them into the server's configuration
  when: holdfast_answer.configuration is truthy
  block:
    - name: Find the directory that the server reads last
      ansible.builtin.shell: cat /etc/my.cnf /etc/mysql/my.cnf | sed -n 's/^!includedir *//p' | tail -n 1
      register: holdfast_include_dir
      changed_when: false

    - name: Write the option file
      ansible.builtin.copy:
        dest: "{{ holdfast_server_options_file }}"
        mode: "0644"
        content: |
          # The settings of holdfast source protect.
          [mysqld]
          {% for name, value in holdfast_answer.configuration.items() %}
          {{ name }} = {{ value }}
          {% endfor %}

    - name: Check that the server reads the file, and that nothing overrides it
      ansible.builtin.shell: >-
        my_print_defaults mysqld server mariadb mariadbd | tr - _ | sed -En 's/^__(loose_)?{{ item.key }}(=|$)//p' | tail -n 1
      loop: "{{ holdfast_answer.configuration | default({}, true) | dict2items if holdfast_result.stdout is defined else [] }}"
      register: holdfast_option
      changed_when: false
      failed_when: holdfast_option.stdout != item.value
