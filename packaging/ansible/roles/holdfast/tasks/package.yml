# Installs the package file. That restarts neither a node nor a database server.
- name: Copy the package
  ansible.builtin.copy:
    src: "{{ holdfast_package }}"
    dest: "{{ holdfast_package_copy | dirname }}/"
    mode: "0644"

- name: Install the .deb
  ansible.builtin.apt:
    deb: "{{ holdfast_package_copy }}"
  when: holdfast_package.endswith('.deb')

- name: Install the .rpm
  ansible.builtin.dnf:
    name: "{{ holdfast_package_copy }}"
    disable_gpg_check: true # the packages are not signed
  when: holdfast_package.endswith('.rpm')

# This asks the processes, because an interrupted run may have installed the package.
- name: Restart the guards that run an outdated program
  ansible.builtin.shell: |
    for unit in $(systemctl list-units --plain --no-legend --state=running 'holdfast-guard-*.service' | cut -d ' ' -f 1); do
        if ! [ "/proc/$(systemctl show --property MainPID --value "$unit")/exe" -ef /usr/bin/holdfast ]; then
            systemctl try-restart "$unit" && echo "$unit" || exit 1
        fi
    done
  when: inventory_hostname in holdfast_server_hosts
  register: holdfast_guards
  changed_when: holdfast_guards.stdout is truthy
