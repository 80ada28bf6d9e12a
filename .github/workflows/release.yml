# Builds, tests, signs and publishes the release that a tag names.
#
# This workflow has not run yet. Only actionlint has checked it, so watch its first run.
#
# The repository variable REGISTRY must hold the host name of the repository's own container registry, which
# accepts the workflow's token. Signatures are keyless: Sigstore certifies this file's address and the tag.
name: release

on:
  push:
    tags: ["v*"]

permissions: {}

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    permissions:
      contents: read
    container: debian:12
    outputs:
      digest: ${{ steps.build.outputs.digest }}
    steps:
      - name: Check that the registry is known
        if: vars.REGISTRY == ''
        run: |
          echo "::error::set the repository variable REGISTRY to the host name of the container registry"
          exit 1
      - name: Install Git, so that the checkout is a repository
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Check that the tag is the version
        run: |
          version=$(./configure --version | cut -d ' ' -f 2)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but configure has the version $version"
            exit 1
          fi
      - run: |
          DEBIAN_FRONTEND=noninteractive apt-get upgrade -y
          tools/dev/deps install build release
      - id: build
        run: |
          packaging/release /tmp/release
          echo "digest=$(sha256sum </tmp/release/SHA256SUMS)" >>"$GITHUB_OUTPUT"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: |
            /tmp/release/SHA256SUMS
            /tmp/release/*.*
          if-no-files-found: error

  # The tests run programs from PyPI, so they get a job and a build of their own, which must equal the first one.
  test:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 360
    permissions:
      contents: read
    container:
      image: debian:12
      # The tests create namespaces and boot systemd, and leave orphans for init to reap.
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
      - name: Build the release again
        env:
          DIGEST: ${{ needs.build.outputs.digest }}
        run: |
          DEBIAN_FRONTEND=noninteractive apt-get upgrade -y
          tools/dev/deps install build tests servers e2e release
          packaging/release /tmp/release
          [ "$(sha256sum </tmp/release/SHA256SUMS)" = "$DIGEST" ]
      - name: Build the previous release, for the test of an upgrade
        run: |
          git worktree add --detach /tmp/previous-source "$(sed '/^#/d' tests/previous-release)"
          /tmp/previous-source/tools/dev/deps install release
          /tmp/previous-source/packaging/release /tmp/previous amd64
      - name: Install micromamba, which provides Python and MySQL up to 8.4
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      - name: Test the release
        env:
          HOLDFAST_RELEASE: /tmp/release
          HOLDFAST_PREVIOUS: /tmp/previous
        run: tools/check --full servers/release

  sign:
    needs: [build, test]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Check that the files are those of the build
        env:
          DIGEST: ${{ needs.build.outputs.digest }}
        run: |
          [ "$(sha256sum <SHA256SUMS)" = "$DIGEST" ]
          sha256sum --check SHA256SUMS
      - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
      - name: Sign the checksums, and verify them as a user would
        run: |
          cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
          cosign verify-blob --bundle SHA256SUMS.sigstore.json \
            --certificate-identity "$GITHUB_SERVER_URL/$GITHUB_WORKFLOW_REF" \
            --certificate-oidc-issuer https://token.actions.githubusercontent.com SHA256SUMS
      - uses: actions/upload-artifact@v7
        with:
          name: signature
          path: SHA256SUMS.sigstore.json
          if-no-files-found: error

  # The image is for amd64 only. It has its own build, with Debian 13's libraries, which the SBOMs do not describe.
  image:
    needs: [build, sign]
    runs-on: ubuntu-latest
    timeout-minutes: 45
    permissions:
      id-token: write
      packages: write
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Check that the files are those of the build
        env:
          DIGEST: ${{ needs.build.outputs.digest }}
        run: |
          [ "$(sha256sum <SHA256SUMS)" = "$DIGEST" ]
          sha256sum --check SHA256SUMS
      - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
      - name: Build the image from the source tarball, and check that its programs start
        run: |
          version=${GITHUB_REF_NAME#v}
          image=$REGISTRY/${GITHUB_REPOSITORY,,}:$version
          echo "IMAGE=$image" >>"$GITHUB_ENV"
          tar -xf "holdfast-$version.tar.gz"
          cd "holdfast-$version"
          docker build -f packaging/container/Containerfile -t "$image" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
          docker run --rm "$image" sh -ec 'holdfastd --version; holdfast --version; holdfast-watch --version'
      - name: Push the image, and sign its digest
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY" <<<"$TOKEN"
          docker push "$IMAGE"
          cosign sign --yes "$(docker inspect --format '{{index .RepoDigests 0}}' "$IMAGE")"

  publish:
    needs: [build, sign, image]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: "{release,signature}"
          merge-multiple: true
      - name: Check that the files are those of the build
        env:
          DIGEST: ${{ needs.build.outputs.digest }}
        run: |
          [ "$(sha256sum <SHA256SUMS)" = "$DIGEST" ]
          sha256sum --check SHA256SUMS
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          mapfile -t files < <(awk '{ print $2 }' SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Holdfast ${GITHUB_REF_NAME#v}" \
            --notes "The changes are in $GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md" \
            SHA256SUMS SHA256SUMS.sigstore.json "${files[@]}"
