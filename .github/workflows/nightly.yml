name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    name: ${{ matrix.part }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part:
          - lint unit simulator sanitizers
          - servers --shard 1/4
          - servers --shard 2/4
          - servers --shard 3/4
          - servers --shard 4/4
    container:
      image: debian:12
      # The tests create network namespaces and loop mounts, and leave orphans for init to reap.
      options: --init --privileged
    steps:
      - name: Install Git, so that the checkout is a repository
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install micromamba, which provides older MySQL versions and MinIO
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: tools/check --full ${{ matrix.part }}
