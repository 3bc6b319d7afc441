# Runs all tests. For a tag, it also runs the parts of the soak side by side, and then publishes a release and an image.
# actionlint accepts this file, but it has never run on GitHub.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # What is built on Debian 12 runs on the most systems. The tests make namespaces and mounts, and need a /tmp that is
      # not an overlay. Only the host's /dev shows new loop devices.
      image: swift:6.3-bookworm
      options: --privileged --init --shm-size 2g --volume /tmp --volume /dev:/dev
    steps:
      - uses: actions/checkout@v4
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Some tests take their programs from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: .ci/run
        # Shorter than the job's limit, so that the logs of a run that hangs are uploaded.
        timeout-minutes: 150
      # One archive, because an artifact refuses some characters in names.
      - if: failure() || cancelled()
        run: mkdir -p .build-logs && tar --create --gzip --file logs.tar.gz --directory .build-logs .
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-test-${{ github.run_attempt }}
          path: logs.tar.gz
      - if: github.ref_type == 'tag'
        run: Config/release "$GITHUB_REF_NAME" release
      - if: github.ref_type == 'tag'
        uses: actions/upload-artifact@v4
        with:
          name: release
          path: release

  # A tag and a start by hand run all parts. The branch main runs the fleets, because a tag can restore only that branch's caches.
  soak-parts:
    if: github.event_name != 'pull_request'
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        shell: bash
        run: |
          names=$(Tests/run --soak --list | grep "$PATTERN" | jq --raw-input . | jq --slurp --compact-output .)
          echo "names=$names" >>"$GITHUB_OUTPUT"
        env:
          PATTERN: ${{ github.event_name == 'push' && github.ref_type == 'branch' && '^fleet-' || '.' }}

  soak:
    needs: soak-parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.soak-parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: swift:6.3-bookworm
      options: --privileged --init --shm-size 2g --volume /tmp --volume /dev:/dev
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrades build the last release from its commit.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - if: startsWith(matrix.part, 'fleet-')
        uses: actions/cache@v4
        with:
          path: ~/.cache/leasehold-builds/programs
          key: swift-6.3-bookworm-${{ matrix.part }}-program
      - run: .ci/run --soak "$PART"
        timeout-minutes: 150
        env:
          PART: ${{ matrix.part }}
      - if: failure() || cancelled()
        run: mkdir -p .build-logs && tar --create --gzip --file logs.tar.gz --directory .build-logs .
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.part }}-${{ github.run_attempt }}
          path: logs.tar.gz

  publish:
    if: github.ref_type == 'tag'
    needs: [test, soak]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: release
      - run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"
          docker build --file Config/Containerfile --tag "$image" release
          docker run --rm "$image" --version
          echo "$GH_TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          docker push "$image"
        env:
          GH_TOKEN: ${{ github.token }}
      - run: gh release create "$GITHUB_REF_NAME" release/* --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes
        env:
          GH_TOKEN: ${{ github.token }}
