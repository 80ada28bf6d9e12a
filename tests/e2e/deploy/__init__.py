"""The Ansible role and the Helm chart."""
