# Installs or upgrades the Holdfast cluster of an inventory. docs/install.md#ansible is the guide.
- name: Holdfast
  hosts: holdfast_nodes:holdfast_servers
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    ansible_pipelining: true # keeps passwords out of temporary files on the hosts
  roles:
    - holdfast
