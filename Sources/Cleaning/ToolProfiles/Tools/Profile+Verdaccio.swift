extension Profile {
  /// Published packages lie among the mirrored ones. The database lists them, and has the secret that signs tokens.
  static let verdaccio = Profile(
    name: "Verdaccio", triedWith: "not run", summary: "nothing",
    ownCleaner: "`cache: false` for its uplinks, which stops it from storing their archives",
    layouts: [Layout(signs: [[".verdaccio-db.json"], [".sinopia-db.json"]])])
}
