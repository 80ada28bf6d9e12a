# The documentation site: "mkdocs serve" previews it, and "mkdocs build --strict" writes it to b-site.
site_name: Holdfast
site_dir: b-site

theme:
  name: material
  font: false  # the site loads nothing from other hosts
  features:
    - content.code.copy
    - navigation.tabs
    - navigation.sections
    - search.highlight

extra_css:
  - site.css

hooks:
  - tools/dev/site_hook.py

plugins:
  - search

markdown_extensions:
  - toc:
      permalink: true

nav:
  - Home: README.md
  - Tutorial:
      - demo.md
      - getting-started.md
      - tutorial-recovery.md
  - Concepts:
      - how-it-works.md
      - modes.md
      - source-changes.md
      - sites.md
      - limits.md
      - project-status.md
  - Guides:
      - Set up:
          - install.md
          - ansible.md
          - kubernetes.md
          - manual-setup.md
          - protect-a-source.md
          - security.md
      - Failover:
          - failover.md
          - routing.md
          - gate.md
          - barrier.md
      - Backup and recovery:
          - undo.md
          - archive.md
          - backups.md
          - point-in-time-recovery.md
          - roll-forward.md
      - Replicas and readers:
          - replicas.md
          - new-replica.md
          - verify.md
          - change-data-capture.md
          - tools.md
      - Operations:
          - emergencies.md
          - monitoring.md
          - operations.md
          - server-maintenance.md
          - disk-space.md
          - many-clusters.md
          - durability.md
          - upgrade.md
          - uninstall.md
  - Reference:
      - commands.md
      - settings.md
      - problems.md
      - errors.md
      - checks.md
      - json.md
      - accounts.md
      - undo-reference.md
      - clients.md
      - archive-format.md
      - security-model.md
      - fixed-limits.md
      - sizing.md
      - speed.md
  - Internals:
      - internals/architecture.md
      - internals/raft.md
      - internals/mysql-protocol.md
      - internals/latency.md
      - internals/testing.md
      - internals/recipes.md
      - internals/style.md
