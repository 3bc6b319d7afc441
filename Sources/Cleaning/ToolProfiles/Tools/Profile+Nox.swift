extension Profile {
  static let nox = Profile(
    name: "nox", triedWith: "2023.4, 2026.12", manifests: ["noxfile.py"],
    summary: "an environment in `.nox`, or all of it",
    layouts: [testEnvironments(in: ".nox", settings: ["noxfile.py"], ownNames: [".cache"])])
}
