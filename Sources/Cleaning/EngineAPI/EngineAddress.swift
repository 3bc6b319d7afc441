import Glibc
import SystemCalls

/// The Unix socket of a container engine.
package struct EngineAddress: Hashable, Sendable, CustomStringConvertible {
  package struct Problem: Error, CustomStringConvertible {
    package let description: String
  }

  package static let scheme = "unix://"

  package let socketPath: String

  /// Takes `docker`, `podman` or `unix://PATH`. The two words mean the socket that the engine's own command would use.
  package init(_ text: String) throws(Problem) {
    switch text {
    case "docker": socketPath = try Self.path(inVariable: "DOCKER_HOST") ?? Self.usualDockerPath
    case "podman": socketPath = try Self.path(inVariable: "CONTAINER_HOST") ?? Self.usualPodmanPath
    default:
      guard let path = Self.path(in: text) else {
        throw Problem(description: "'\(text)' is not a valid engine: write docker, podman or unix:///PATH")
      }
      socketPath = path
    }
  }

  package var description: String { Self.scheme + socketPath }

  private static func path(in text: String) -> String? {
    text.hasPrefix(scheme + "/") ? String(text.dropFirst(scheme.count)) : nil
  }

  private static func variable(_ name: String) -> String? {
    getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
  }

  private static func path(inVariable name: String) throws(Problem) -> String? {
    guard let value = variable(name) else { return nil }
    guard let path = path(in: value) else {
      throw Problem(
        description: "\(name) is \(value), and not a Unix socket: run Leasehold on the container engine's machine")
    }
    return path
  }

  private static var userFolder: String { variable("XDG_RUNTIME_DIR") ?? "/run/user/\(geteuid())" }

  private static var usualDockerPath: String {
    let ofMachine = "/run/docker.sock"
    let ofUser = "\(userFolder)/docker.sock"
    return realPath(ofMachine) == nil && realPath(ofUser) != nil ? ofUser : ofMachine
  }

  private static var usualPodmanPath: String { (geteuid() == 0 ? "/run" : userFolder) + "/podman/podman.sock" }
}
