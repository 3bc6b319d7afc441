import CommandSupport
import PKI

/// A member's name, and where the others reach it.
package struct MemberPlace {
  package struct Ports: Equatable {
    package var client: Int
    package var peer: Int
    package var api: Int

    var all: [Int] { [client, peer, api] }
  }

  /// A further member on the same host has ports that are higher by this much.
  private static let portStep = 10
  /// The other folders beside those of the members.
  private static let reservedNames = ["client", "authority"]

  package var name: String
  package var host: String
  package var ports: Ports

  /// Reads `HOST` or `NAME=HOST` of a member that joins `others`. `takenNames` are those of further folders.
  package static func parse(_ word: Substring, ports: Ports, beside others: [MemberPlace], takenNames: [String] = [])
    throws
    -> MemberPlace
  {
    let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    let taken = others.map(\.name) + takenNames
    let firstFree = (1...).lazy.map { "m\($0)" }.dropFirst(others.count).first { !taken.contains($0) }
    let name = parts.count == 2 ? String(parts[0]) : firstFree ?? ""
    try check(name: name, taken: taken)
    var place = MemberPlace(name: name, host: try host(parts[parts.count - 1]), ports: ports)
    guard others.allSatisfy({ $0.isLoopback == place.isLoopback }) else {
      throw usage("other machines cannot reach a loopback address: name the host")
    }
    let neighbours = others.filter {
      $0.host == place.host || Set([$0.host, place.host]) == ["localhost", "127.0.0.1"]
    }
    let used = Set(neighbours.flatMap(\.ports.all))
    while !used.isDisjoint(with: place.ports.all) {
      let last = place.ports
      place.ports = Ports(client: last.client + portStep, peer: last.peer + portStep, api: last.api + portStep)
    }
    guard place.ports.areValid else {
      throw usage("the ports of \(name) would be above \(UInt16.max): give lower --ports")
    }
    return place
  }

  package static func check(name: String, taken: [String]) throws {
    let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
    guard isPlain, !name.isEmpty, !(taken + reservedNames).contains(name) else {
      throw usage(
        """
        '\(name)' is taken, or is not a valid name: use only ASCII letters, digits, - and _; client, authority, \
        the members' names and every other name in the cluster's folder are taken
        """)
    }
  }

  /// One spelling for each host.
  package static func host(_ text: Substring) throws -> String {
    let host = HostAddresses.canonical(String(text.filter { !"[]".contains($0) }))
    guard !["0.0.0.0", "::"].contains(host) else {
      throw usage("'\(host)' is not the address of a machine: name the host by which the others reach the member")
    }
    guard case .dns = PeerName(host) else { return host }
    if host.isEmpty || host.contains(where: { ":/*".contains($0) }) {
      throw usage("'\(host)' is not a valid host name or address: leave out scheme and port, and see --ports")
    }
    if host.split(separator: ".").last?.allSatisfy(\.isNumber) != false {
      throw usage("'\(host)' is not a valid address: an IPv4 address has four numbers from 0 to 255")
    }
    return host
  }

  package static func usage(_ text: String) -> CommandFailure { CommandFailure(text, code: .usage) }

  package var isLoopback: Bool { HostAddresses.isLoopback(host) }

  /// The names in its certificate.
  package var hostNames: [String] { Set([host, "localhost", "127.0.0.1"]).sorted() }

  package func url(_ port: Int) -> String { "https://\(host.contains(":") ? "[\(host)]" : host):\(port)" }

  /// The address to listen on. A name or a public address need not be that of an interface. It may ask DNS.
  package var listeningHost: String {
    if isLoopback { return host == "localhost" ? "127.0.0.1" : host.contains(":") ? "[\(host)]" : host }
    let addresses = HostAddresses.of(host)
    return !addresses.isEmpty && addresses.allSatisfy { $0.contains(":") } ? "[::]" : "0.0.0.0"
  }
}

extension MemberPlace.Ports {
  package static let usual = "2379,2380,7379"

  package init(_ text: String) throws {
    let ports = text.split(separator: ",").map { Int($0) ?? 0 }
    guard ports.count == 3 else {
      throw MemberPlace.usage("--ports '\(text)' is not three ports (example: \(Self.usual))")
    }
    self.init(client: ports[0], peer: ports[1], api: ports[2])
    guard areValid else { throw MemberPlace.usage("--ports '\(text)' gives a port twice, or one that is not valid") }
  }

  fileprivate var areValid: Bool {
    all.allSatisfy { (1...Int(UInt16.max)).contains($0) } && Set(all).count == all.count
  }
}
