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
  register: holdfast_deb

- name: Install the .rpm
  ansible.builtin.dnf:
    name: "{{ holdfast_package_copy }}"
    disable_gpg_check: true # the packages are not signed
  when: holdfast_package.endswith('.rpm')
  register: holdfast_rpm

- name: Restart the guards of installed gates
  ansible.builtin.command: systemctl try-restart holdfast-guard-*.service
  when: inventory_hostname in holdfast_server_hosts and (holdfast_deb is changed or holdfast_rpm is changed)
