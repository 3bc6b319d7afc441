extension Profile {
  /// A new tool is a file in `Tools`, a line here, and a listing in `Tests/Profiles`.
  package static let all: [Profile] = [
    cargo
  ]
}
