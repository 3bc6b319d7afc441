/// What the packaged sidecar service needs before it can clean these roots: its unit may write only to a few folders.
struct ServiceRoots {
  private static let writableFolder = "/var/cache/leasehold"
  private static let homeFolders = ["/home", "/root", "/run/user"]
  private static let dropInFolder = "/etc/systemd/system/leasehold-sidecar.service.d"

  private let roots: [String]

  init(_ roots: [String]) { self.roots = roots.filter { !Self.contains(Self.writableFolder, $0) } }

  private static func contains(_ folder: String, _ path: String) -> Bool { (path + "/").hasPrefix(folder + "/") }

  /// Empty if the unit needs no change.
  var commands: [String] {
    guard !roots.isEmpty else { return [] }
    var lines = ["[Service]"] + roots.map { "ReadWritePaths=\(Self.quoted($0))" }
    let isInHome = roots.contains { root in Self.homeFolders.contains { Self.contains($0, root) } }
    if isInHome { lines.append("ProtectHome=read-only") }
    let words = lines.map(\.shellWord).joined(separator: " ")
    return [
      "# The user leasehold must be allowed to read and write \(roots.joined(separator: " and ")).",
      "sudo mkdir -p \(Self.dropInFolder) && printf '%s\\n' \(words) | sudo tee \(Self.dropInFolder)/roots.conf "
        + "&& sudo sync -f \(Self.dropInFolder) && sudo systemctl daemon-reload",
    ]
  }

  /// As systemd reads a path.
  private static func quoted(_ path: String) -> String {
    let text = path.replacing("%", with: "%%")
    guard text.contains(where: { " '\"\\".contains($0) }) else { return text }
    return "\"\(text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))\""
  }
}
