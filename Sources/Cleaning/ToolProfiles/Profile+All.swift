extension Profile {
  /// A new tool is a file in `Tools`, a line here, and a listing in `Tests/Profiles`.
  package static let all: [Profile] = [
    bazel,
    bazelRemote,
    cargo,
    ccache,
    cmake,
    conda,
    go,
    gradle,
    huggingFace,
    maven,
    npm,
    pip,
    playwright,
    pnpm,
    preCommit,
    sccache,
    swiftPM,
    uv,
    virtualEnvironments,
    yarn,
  ]
}
