/// The agent that hands out keys to a task of ECS, or to a pod with EKS Pod Identity.
package struct ContainerAgent: Hashable, Sendable {
  /// What the request shows to the agent.
  package enum Token: Hashable, Sendable {
    case text(String)
    /// It is replaced from time to time.
    case file(String)
  }

  private static let hostOfECS = "169.254.170.2"
  /// With the two addresses of EKS.
  private static let plainHosts = [hostOfECS, "169.254.170.23", "fd00:ec2::23"]

  package let address: BucketAddress
  /// The path and the query.
  package let target: String
  package let token: Token?

  /// Nil if no variable names an agent.
  init?(_ variable: (String) -> String?) throws(BucketFault) {
    let relative = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map { "http://\(Self.hostOfECS)\($0)" }
    guard let url = relative ?? variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") else { return nil }
    let pathStart = url.firstRange(of: "://").flatMap { url[$0.upperBound...].firstIndex(of: "/") } ?? url.endIndex
    address = try BucketAddress(url: String(url[..<pathStart]))
    target = pathStart == url.endIndex ? "/" : String(url[pathStart...])
    guard address.isSecure || address.isLoopback || Self.plainHosts.contains(address.host) else {
      throw .settings(
        """
        AWS_CONTAINER_CREDENTIALS_FULL_URI names \(address.server), which would send keys over the network in plain \
        text: use https, a loopback address, or the address that ECS or EKS has set
        """)
    }
    guard target.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
      throw .settings("the URI in AWS_CONTAINER_CREDENTIALS_… has a space or a character that is not ASCII")
    }
    token =
      variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").map(Token.file)
      ?? variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(Token.text)
  }

  /// The value of the header `authorization`. Messages never repeat it.
  package static func authorization(_ token: [UInt8]) throws(BucketFault) -> String {
    var text = token[...]
    while let last = text.last, last <= UInt8(ascii: " ") { text.removeLast() }
    guard text.allSatisfy({ (0x20...0x7e).contains($0) }) else {
      throw .settings("the token of AWS_CONTAINER_AUTHORIZATION_TOKEN… has a character that cannot be sent")
    }
    return String(decoding: text, as: UTF8.self)
  }
}
