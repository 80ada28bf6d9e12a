name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # DAY is the day of the week, from 1 to 7. The jobs that use it run a seventh of their tests each night.
        include:
          - {name: full without servers, run: tools/check --full lint unit sweeps simulator sanitizers}
          - {name: full 1, run: tools/check --full servers --shard 1/4}
          - {name: full 2, run: tools/check --full servers --shard 2/4}
          - {name: full 3, run: tools/check --full servers --shard 3/4}
          - {name: full 4, run: tools/check --full servers --shard 4/4}
          - {name: soak 1, run: tools/check --soak --shard $DAY/28}
          - {name: soak 2, run: tools/check --soak --shard $((DAY + 7))/28}
          - {name: soak 3, run: tools/check --soak --shard $((DAY + 14))/28}
          - {name: soak 4, run: tools/check --soak --shard $((DAY + 21))/28}
          - name: simulators
            run: |
              mkdir b && cd b && ../configure
              export SEED=$SRANDOM SOAK_SEEDS=2000 SOAK_CLUSTER=2000 SOAK_LOSSES=2000 SOAK_MEMBERS=200 SOAK_SERVICE=2000
              echo "SEED=$SEED"
              make -j"$(nproc)" soak
          - name: fuzzers
            run: |
              apt-get install -y --no-install-recommends clang libclang-rt-dev
              mkdir b && cd b && ../configure CC=clang --sanitize=fuzzer,address
              make -j"$(nproc)" fuzz SECONDS=120
          - name: benchmarks
            run: |
              tools/dev/deps install bench
              mkdir b && cd b && ../configure
              PYTEST_ADDOPTS="--shard $DAY/7" make -j"$(nproc)" bench
          - name: packages
            run: |
              tools/dev/deps install release
              apt-get install -y --no-install-recommends qemu-system-x86
              git worktree add --detach /tmp/previous-source "$(sed '/^#/d' tests/previous-release)"
              /tmp/previous-source/packaging/release /tmp/previous amd64
              packaging/release /tmp/release
              export HOLDFAST_RELEASE=/tmp/release HOLDFAST_PREVIOUS=/tmp/previous
              tools/check --full servers/release
              tools/check --soak servers/release
              tests/package /tmp/release/*_amd64.deb
          - name: a fresh Debian
            run: |
              tools/dev/deps install deploy
              tests/fresh-root --suite bookworm
              tests/fresh-root --suite trixie
    container:
      image: debian:12
      # The tests create network namespaces and loop mounts, and leave orphans for init to reap.
      options: --init --privileged
    defaults:
      run:
        shell: bash
    steps:
      - name: Install Git, so that the checkout is a repository
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system safe.directory "$GITHUB_WORKSPACE"
          echo "DAY=$(date -u +%u)" >>"$GITHUB_ENV"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install micromamba, which provides MySQL up to 8.4 and MinIO
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      - name: Install Go, because Debian's is too old for the readers and tools that are tested
        uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - run: tools/dev/deps install build tests servers e2e clients
      - run: ${{ matrix.run }}
