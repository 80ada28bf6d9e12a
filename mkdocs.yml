# The documentation site: "tools/dev/venv docs mkdocs serve" previews it, and "build --strict" writes it to b-site.
site_name: Holdfast
site_dir: b-site

theme:
  name: material
  font: false  # the site loads nothing from other hosts
  features:
    - content.code.copy
    - navigation.footer
    - navigation.tabs
    - navigation.sections
    - search.highlight

extra_css:
  - site.css

hooks:
  - tools/dev/site_hook.py

plugins:
  - search
  - redirects:
      # The pages of version 0.4 that have become part of a chapter.
      redirect_maps:
        ansible.md: install.md
        archive.md: backups.md
        barrier.md: managed-mode.md
        change-data-capture.md: readers.md
        demo.md: tutorial.md
        disk-space.md: monitoring.md
        durability.md: managed-mode.md
        gate.md: managed-mode.md
        getting-started.md: tutorial.md
        kubernetes.md: install.md
        manual-setup.md: install.md
        many-clusters.md: operations.md
        new-replica.md: replicas.md
        point-in-time-recovery.md: recovery.md
        project-status.md: promises.md
        roll-forward.md: recovery.md
        routing.md: failover.md
        server-maintenance.md: operations.md
        tools.md: readers.md
        tutorial-recovery.md: tutorial.md
        undo.md: recovery.md
        uninstall.md: operations.md
        upgrade.md: operations.md
        verify.md: replicas.md

markdown_extensions:
  - toc:
      permalink: true

nav:
  - Home: README.md
  - Tutorial: tutorial.md
  - Promises:
      - promises.md
      - limits.md
  - Guide:
      - install.md
      - protect-a-source.md
      - replicas.md
      - failover.md
      - monitoring.md
      - backups.md
      - recovery.md
      - managed-mode.md
      - security.md
      - operations.md
      - readers.md
  - Emergencies: emergencies.md
  - Concepts:
      - how-it-works.md
      - modes.md
      - source-changes.md
      - sites.md
  - Reference:
      - commands.md
      - settings.md
      - problems.md
      - errors.md
      - servers.md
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
      - conformance.md
  - Internals:
      - internals/architecture.md
      - internals/raft.md
      - internals/mysql-protocol.md
      - internals/latency.md
      - internals/testing.md
      - internals/recipes.md
      - internals/style.md
