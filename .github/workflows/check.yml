name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    name: ${{ matrix.image }} ${{ matrix.parts }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        # Debian's GCC is too old, so tools/check installs Clang 22 in the first two.
        image: ["debian:12", "debian:13", "gcc:16"]
        parts: ["", sweeps sanitizers clang]
    container:
      image: ${{ matrix.image }}
      # The tests create network namespaces and loop mounts, and leave orphans for init to reap.
      options: --init --privileged
    steps:
      - name: Install Git, so that the checkout is a repository
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install micromamba, which provides Python, MySQL 8.4 and MinIO
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: tools/check ${{ matrix.parts }}
