import Glibc
import TextFormats

extension EngineClient {
  /// Docker may never answer about a container that met a full disk.
  private static let inspectionSeconds: Int64 = 3

  /// The sizes of the containers' logs with their rotated files, by ID. The engines do not measure logs, and only root may
  /// look at Docker's. A log that this user cannot measure is missing, and so are those after a call without an answer.
  package func logBytes(ofContainers ids: [String]) -> [String: Int64] {
    let client = waiting(atMostSeconds: Self.inspectionSeconds)
    var bytes: [String: Int64] = [:]
    for id in ids {
      do {
        bytes[id] = Self.logBytes(in: try client.call("GET", "/containers/\(PercentEncoding.encoded(id.utf8))/json"))
      } catch {
        if !error.isAnswer { break }
      }
    }
    return bytes
  }

  private static func logBytes(in facts: JSONValue) -> Int64? {
    for case .text(let path)? in [facts["LogPath"], facts["HostConfig"]?["LogConfig"]?["Path"]] where !path.isEmpty {
      return Self.bytes(ofLog: path)
    }
    // Docker's driver `local` names no path. Its log is in the container's own folder.
    guard case .text(let file)? = facts["HostnamePath"], let slash = file.lastIndex(of: "/") else { return 0 }
    return bytes(ofLog: "\(file[..<slash])/local-logs/container.log")
  }

  private static func bytes(ofLog path: String) -> Int64? {
    var status = stat()
    guard stat(path, &status) == 0 else { return errno == ENOENT ? 0 : nil }
    var bytes = Int64(status.st_size)
    var number = 1
    while stat("\(path).\(number)", &status) == 0 || stat("\(path).\(number).gz", &status) == 0 {
      bytes += Int64(status.st_size)
      number += 1
    }
    return bytes
  }
}
