import ArgumentParser
import Foundation
import Hummingbird
import LeaseholdClient

/// An HTTP build cache on files, whose unused blobs expire.
@main struct SwiftCache: AsyncParsableCommand {
  @Option(help: "The folder for the blobs.") var root: String
  @Option(help: "The address to listen on. Every client that reaches it may read and write.") var host = "127.0.0.1"
  @Option(help: "The port to listen on.") var port = 8090
  @Option(help: "The name of the cache in Leasehold.") var cache = "blobs"
  @Option(help: "The subscriber's name (default: one that is kept in the root).") var name: String?
  @Option(help: "The API's socket on this machine.") var sidecar = "/run/leasehold/api.sock"
  @Option(help: "The folder with the certificate for the members.") var client = "cluster/client"
  @Argument(help: "The URLs of the members, in place of the socket.") var members: [String] = []

  func run() async throws {
    let files = try Files(root: root)
    let leases = try LeasedCache(cache, at: address(), store: files, subscriber: name ?? files.name())
    let router = Router(context: UploadContext.self, options: .autoGenerateHeadEndpoints)
    router.get("**") { request, _ in
      let key = try files.key(of: request)
      guard let body = try await files.read(key) else { throw HTTPError(.notFound) }
      leases.hit(key)
      return Response(status: .ok, body: body)
    }
    router.put("**") { request, context in
      let key = try files.key(of: request)
      try await context.askForBody(of: request)
      try await leases.upload(key) { try await files.write(request.body, to: key) }
      return HTTPResponse.Status.created
    }
    var app = Application(router: router, configuration: .init(address: .hostname(host, port: port)))
    app.addServices(leases)
    try await app.runService()
  }

  private func address() throws -> SidecarAddress {
    if members.isEmpty { return .socket(sidecar) }
    let identity = SidecarAddress.Credentials.certificate(file: "\(client)/client.crt", keyFile: "\(client)/client.key")
    return try .members(members, authoritiesFile: "\(client)/ca.crt", credentials: identity)
  }
}
