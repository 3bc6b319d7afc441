extension Profile {
  static let devpi = Profile(
    name: "devpi", triedWith: "6.22", places: ["$DEVPISERVER_SERVERDIR", "~/.devpi/server"],
    summary: "a file of a mirror; uploads stay", since: .v06,
    holds: .downloads,
    layouts: [
      // Uploads have the same paths as mirrored files, and any index may be of either kind. devpi fetches a missing file of
      // a mirror at the next request.
      Layout(
        signs: [[".serverversion", ".nodeinfo"], [".serverversion", "+files"], [".nodeinfo", "+files"]],
        units: [
          Unit(parts: ["+files/{user}/{index}/+f/{start:3}/{rest:13}/{file}"]),
          // The mirrored index has given no digest.
          Unit(parts: ["+files/{user}/{index}/+e/{address}/{file}"]),
        ], dropsEmptyFolders: true, record: .devpiMirrors),
      // The files of an index that lie apart from the database may be uploads.
      Layout(signs: [["+f"]]),
    ])
}
