/// The mounts of a process. They tell the disk of a path even to a user who may not look into it.
package struct MountTable: Sendable {
  private static let deviceColumn = 2
  private static let pointColumn = 4

  /// By mount point.
  private var devices: [String: String] = [:]

  /// Takes the text of `/proc/PID/mountinfo`.
  package init(_ text: String) {
    for line in text.split(separator: "\n") {
      let words = line.split(separator: " ")
      guard words.count > Self.pointColumn else { continue }
      let point = String(words[Self.pointColumn].replacing("\\040", with: " "))
      devices[point] = String(words[Self.deviceColumn])
    }
  }

  /// The path is absolute, and has no links.
  package func device(of path: String) -> String? {
    let parts = path.split(separator: "/")
    let points = (0...parts.count).reversed().map { "/" + parts.prefix($0).joined(separator: "/") }
    return points.compactMap { devices[$0] }.first
  }
}
