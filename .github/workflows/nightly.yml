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
          - {name: full without servers, run: tools/check --full lint unit sweeps simulator sanitizers, image: "gcc:16"}
          - {name: Clang and clang-tidy, run: tools/check --full unit clang tidy}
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
              tools/dev/deps install clang
              mkdir b && cd b && ../configure CC=clang-22 --sanitize=fuzzer,address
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
              /tmp/previous-source/tools/dev/deps install release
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
      image: ${{ matrix.image || 'debian:12' }}
      # The tests create network namespaces and loop mounts, and leave orphans for init to reap.
      options: --init --privileged
    defaults:
      run:
        shell: bash
    steps:
      # Node.js needs libatomic.
      - name: Install Git, so that the checkout is a repository
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates curl git libatomic1
          git config --system safe.directory "$GITHUB_WORKSPACE"
          echo "DAY=$(date -u +%u)" >>"$GITHUB_ENV"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install micromamba, which provides Python, MySQL up to 8.4 and MinIO
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      # Debian's Go, Node.js, Java and Maven are too old for the clients that are tested.
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        env:
          VERSION: 3.10.3
          SHA256: b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1
        run: |
          curl -fsSL --retry 3 --max-time 600 -o /tmp/maven.tar.gz \
            "https://archive.apache.org/dist/maven/maven-3/$VERSION/binaries/apache-maven-$VERSION-bin.tar.gz"
          sha256sum --check <<<"$SHA256  /tmp/maven.tar.gz"
          tar -C /opt -xf /tmp/maven.tar.gz
          echo "/opt/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
      - run: tools/dev/deps install build tests servers e2e clients
      - run: ${{ matrix.run }}
