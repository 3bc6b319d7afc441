import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// The lines of one request to a divided cache, grouped by the sidecars that have their keys.
struct DividedBatch: Sendable {
  typealias Requests = KeyBatch.Requests

  /// How a request is answered: a function of its lines and their results, and the members of the answer that are added
  /// up over all groups.
  struct Answer: Sendable {
    var numbers: [StaticString]
    var lists: [StaticString] = []
    var response: @Sendable (Requests, [EntryResult]) -> HTTPResponse
  }

  struct Owners: Hashable, Sendable {
    var isOwn: Bool
    /// Positions among the links.
    var links: [Int]
  }

  struct Group: Sendable {
    var requests: Requests = []
    /// For the other sidecars.
    var body = ByteBuffer()
  }

  let links: [ShareLink]
  private(set) var groups: [Owners: Group] = [:]

  init(_ links: [ShareLink]) { self.links = links }

  /// The number of lines that only others take.
  var passedCount: Int { groups.reduce(0) { $1.key.isOwn ? $0 : $0 + $1.value.requests.count } }

  /// Returns false if the key belongs to none of the sidecars.
  mutating func add(_ request: (key: Bytes, request: EntryRequest), line: ArraySlice<UInt8>, own share: KeyShare)
    -> Bool
  {
    let hash = KeyShare.hash(request.key)
    let owners = Owners(
      isOwn: share.owns(hash: hash), links: links.indices.filter { links[$0].share.owns(hash: hash) })
    guard owners.isOwn || !owners.links.isEmpty else { return false }
    groups[owners, default: Group()].requests.append(request)
    if !owners.links.isEmpty {
      groups[owners]?.body.writeBytes(line)
      groups[owners]?.body.writeInteger(UInt8(ascii: "\n"))
    }
    return true
  }
}

extension SharesAPI {
  /// Answers a request with many lines.
  func response(
    to batch: KeyBatch, of cache: SidecarCache, _ share: KeyShare, _ request: HTTPRequest, _ answer: DividedBatch.Answer
  ) async -> HTTPResponse {
    var divided = DividedBatch(others(for: request, besides: share))
    for (entry, line) in zip(batch.requests, batch.lines) {
      guard divided.add(entry, line: line, own: share) else { return Self.misdirected(entry.key, cache, share) }
    }
    let passed = divided.passedCount
    if passed > 0 {
      let withoutUse = batch.requests.count { !$0.request.reportsUse && !share.owns($0.key) }
      sidecar.metrics.countHit(
        cache: cache.name, hook: .batch, outcome: Self.outcome, UInt64(passed), withoutUse: UInt64(withoutUse))
    }
    if divided.groups.isEmpty { return batch.namingRefusedLines(in: answer.response([], [])) }
    let answers = await withTaskGroup(of: HTTPResponse.self) { [divided] group in
      for (owners, part) in divided.groups {
        group.addTask { await self.take(part, owners, divided.links, of: cache, request, answer) }
      }
      return await group.reduce(into: []) { $0.append($1) }
    }
    return answers.first { $0.status >= 400 } ?? batch.namingRefusedLines(in: Self.sum(answers, answer))
  }

  /// Lets all sidecars that have these keys take them.
  private func take(
    _ group: DividedBatch.Group, _ owners: DividedBatch.Owners, _ links: [ShareLink], of cache: SidecarCache,
    _ request: HTTPRequest, _ answer: DividedBatch.Answer
  ) async -> HTTPResponse {
    let copy = Self.marked(request, body: group.body)
    async let others = Self.send(owners.links.map { (links[$0], copy) })
    guard owners.isOwn else { return Self.combined(await others) }
    let results = await sidecar.perform(group.requests, in: cache, hook: .batch)
    return Self.combined([answer.response(group.requests, results)] + (await others))
  }

  /// One answer with the sums of all numbers and all elements of the lists.
  private static func sum(_ answers: [HTTPResponse], _ answer: DividedBatch.Answer) -> HTTPResponse {
    if answers.count == 1 { return answers[0] }
    var values: [JSONValue] = []
    for answer in answers {
      do { values.append(try JSONValue(parsing: answer.body.readableBytesView)) } catch {
        return .problem(502, "the answer of another share is not JSON: \(error.description)")
      }
    }
    var writer = JSONWriter(reserving: 128)
    writer.object { writer in
      for name in answer.numbers {
        let sum = values.reduce(Int64(0)) { sum, value in
          if case .integer(let number)? = value["\(name)"] { sum &+ number } else { sum }
        }
        writer.member(name, sum)
      }
      for name in answer.lists where values.contains(where: { $0["\(name)"] != nil }) {
        let all = values.flatMap { value -> [String] in
          guard case .array(let elements)? = value["\(name)"] else { return [] }
          return elements.compactMap { if case .text(let text) = $0 { text } else { nil } }
        }
        writer.member(name, texts: all)
      }
    }
    writer.endLine()
    return .json(writer.bytes)
  }
}
