import CacheSidecar
import Foundation
import SidecarServer
import Testing
import Wire

/// Compares the description of the API with its behaviour.
@Suite final class OpenAPITests {
  private var serving: Task<Void, Never>?

  deinit { serving?.cancel() }

  private func router() async throws -> HTTPRouter {
    let fixture = try await EntryFixture("c:ttl=10s,jitter=0")
    serving = Task { await fixture.sidecar.hub.run() }
    return fixture.sidecar.router()
  }

  @Test("Every example of the API works")
  func examples() async throws {
    let router = try await router()
    let client = APIClient(router: router)
    for operation in APITable.operations {
      #expect(!operation.examples.isEmpty, "\(operation.method) \(operation.path)")
      for example in operation.examples {
        let path = String(example.target.prefix { $0 != "?" })
        #expect(operation.matches(operation.method, path), "\(example.target)")
        // A hit is answered with 410 only after a subscriber has deleted the blob, or when an entry that it refers to
        // is gone.
        let answer = try await client.send(operation.method, example.target, example.body)
        #expect(answer.status == example.status, "\(operation.method) \(example.target): \(answer.body)")
        #expect(operation.answers.contains { $0.status == example.status })
      }
    }
  }

  @Test("Every route is described")
  func routes() async throws {
    for route in try await router().routes {
      let isDescribed = APITable.operations.contains { operation in
        operation.method == route.method
          && (route.isPrefix ? operation.path.hasPrefix(route.path) : operation.path == route.path)
      }
      #expect(isDescribed, "\(route.method) \(route.path)")
    }
  }

  @Test("The OpenAPI document is complete, and its references are valid")
  func document() async throws {
    let text = try await APIClient(router: try await router()).send("GET", "/openapi.json").body
    let document = try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
    #expect(document["openapi"] as? String == "3.1.0")
    let paths = try #require(document["paths"] as? [String: [String: Any]])
    #expect(paths.values.reduce(0) { $0 + $1.count } == APITable.operations.count)
    let schemas = try #require((document["components"] as? [String: Any])?["schemas"] as? [String: Any])
    let parts = text.components(separatedBy: "#/components/schemas/").dropFirst()
    for part in parts {
      let name = String(part.prefix { $0 != "\"" })
      #expect(schemas[name] != nil, "\(name)")
    }
  }
}
