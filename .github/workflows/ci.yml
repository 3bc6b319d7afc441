# Runs all tests. For a tag, it also runs the soak, and then publishes a release and an image.
# actionlint accepts this file, but it has never run on GitHub.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # What is built on Debian 12 runs on the most systems. The tests make namespaces and mounts, and need a /tmp that is
      # not an overlay.
      image: swift:6.3-bookworm
      options: --privileged --init --shm-size 2g --volume /tmp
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
      - if: github.ref_type == 'tag'
        run: Config/release "$GITHUB_REF_NAME" release
      - if: github.ref_type == 'tag'
        uses: actions/upload-artifact@v4
        with:
          name: release
          path: release

  # The long runs, the upgrades from earlier releases, the installation of the package, and the sanitizers.
  soak:
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: swift:6.3-bookworm
      options: --privileged --init --shm-size 2g --volume /tmp
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrades build earlier releases from their commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: Tests/run --soak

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
