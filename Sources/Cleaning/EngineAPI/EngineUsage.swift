import TextFormats

/// The space that an engine takes, by its own account.
package struct EngineUsage: Sendable {
  package struct Item: Sendable {
    package let name: String
    package let bytes: Int64
    /// A container has it, or a build, or it is a container that runs.
    package let isInUse: Bool
    /// The part that other items have too. It is counted with them.
    package var sharedBytes: Int64 = 0
    /// A wall time. Only build cache has one.
    package var usedAtMilliseconds: Int64?
    /// It is a volume in which GitLab's runner has a workspace or a cache.
    package var isOfGitLabRunner = false
  }

  package let images: [Item]
  package let containers: [Item]
  package let volumes: [Item]
  package let buildCache: [Item]
  /// Each layer counts once. Nil if the engine does not say.
  package let layerBytes: Int64?

  /// `containers` is their list, if the answer lacks it.
  init(_ answer: JSONValue, containers listed: JSONValue? = nil) throws(EngineFailure) {
    guard answer["Images"] != nil || answer["ImageUsage"] != nil else { throw .nonsense("it does not list images") }
    func items(_ older: String, _ newer: String) -> [JSONValue] {
      Self.items(older, newer, in: answer)
    }
    // podman lists an image once for each of its names.
    var seen: Set<String> = []
    images = items("Images", "ImageUsage").filter { seen.insert(Self.text($0["Id"])).inserted }.map {
      Item(
        name: Self.text($0["Id"]), bytes: Self.count($0["Size"]), isInUse: Self.count($0["Containers"]) > 0,
        sharedBytes: Self.count($0["SharedSize"]))
    }
    var containerItems = items("Containers", "ContainerUsage")
    if case .array(let unmeasured)? = listed { containerItems = unmeasured }
    containers = containerItems.map {
      Item(name: Self.text($0["Id"]), bytes: Self.count($0["SizeRw"]), isInUse: $0["State"] == .text("running"))
    }
    volumes = items("Volumes", "VolumeUsage").map {
      Item(
        name: Self.text($0["Name"]), bytes: Self.count($0["UsageData"]?["Size"]),
        isInUse: Self.count($0["UsageData"]?["RefCount"]) > 0,
        isOfGitLabRunner: $0["Labels"]?["com.gitlab.gitlab-runner.type"] == .text("cache"))
    }
    buildCache = Self.buildCache(in: answer)
    let total = Self.count(answer["ImageUsage"]?["TotalSize"] ?? answer["LayersSize"])
    layerBytes = total > 0 ? total : nil
  }

  static func buildCache(in answer: JSONValue) -> [Item] {
    items("BuildCache", "BuildCacheUsage", in: answer).map {
      let bytes = count($0["Size"])
      return Item(
        name: text($0["ID"]), bytes: bytes, isInUse: $0["InUse"] == .bool(true),
        sharedBytes: $0["Shared"] == .bool(true) ? bytes : 0, usedAtMilliseconds: milliseconds($0["LastUsedAt"]))
    }
  }

  private static func items(_ older: String, _ newer: String, in answer: JSONValue) -> [JSONValue] {
    if case .array(let items)? = answer[newer]?["Items"] ?? answer[older] { items } else { [] }
  }

  /// The engines write -1 for what they have not measured.
  private static func count(_ value: JSONValue?) -> Int64 {
    if case .integer(let count)? = value { min(max(0, count), maxBytes) } else { 0 }
  }

  /// Keeps sums from overflowing.
  private static let maxBytes: Int64 = 1 << 44

  private static func text(_ value: JSONValue?) -> String { if case .text(let text)? = value { text } else { "" } }

  /// Reads a time such as `2026-01-02T03:04:05.678+01:00`.
  package static func milliseconds(_ value: JSONValue?) -> Int64? { TimestampText.milliseconds(text(value)) }
}
