import Testing

/// The walls between the products, as Sources/README.md draws them. The build refuses an import that the manifest
/// does not list, and a circle. These tests say what the manifest may list.
@Suite("Walls")
struct WallTests {
  private static let sources = Dictionary(grouping: SourceTree.swift.filter(\.isSource), by: \.target)

  /// The targets that this one imports, directly or through others.
  private static func reached(from target: String) -> Set<String> {
    var (reached, open): (Set<String>, [String]) = ([], [target])
    while let next = open.popLast() {
      open += (imports[next] ?? []).filter { reached.insert($0).inserted }
    }
    return reached
  }

  private static let imports = sources.mapValues { files in
    let lines = files.flatMap { $0.lines.filter { $0.has("import ") && !$0.has("//") } }
    let modules = lines.compactMap { $0.split(separator: " ").last.map(String.init) }
    // Some modules have a prefix that their folders lack.
    let folders = modules.map { sources[$0] == nil ? String($0.trimmingPrefix("Leasehold")) : $0 }
    return Set(folders).intersection(sources.keys)
  }

  private static func targets(of product: String) -> Set<String> {
    Set(sources.filter { $0.value[0].product == product }.keys)
  }

  @Test(
    "A product knows only those below it",
    arguments: [
      ("Base", ["Node", "Client", "Sidecar", "Cleaning", "Adapters"]), ("Node", ["Sidecar", "Cleaning", "Adapters"]),
      ("Client", ["Sidecar", "Cleaning", "Adapters"]), ("Sidecar", ["Cleaning", "Adapters"]),
      ("Cleaning", ["Adapters"]),
    ])
  func products(_ product: String, _ unknown: [String]) {
    #expect(!Self.targets(of: product).isEmpty)
    for target in Self.targets(of: product) {
      #expect(
        Self.reached(from: target).intersection((unknown + ["Commands"]).flatMap(Self.targets)) == [], "\(target)")
    }
  }

  @Test("Only its drivers connect the sidecar to the node or to etcd's client")
  func drivers() {
    // The sidecar's keys and transactions are values of `Keyspace`.
    let node = Self.targets(of: "Node").subtracting(["Keyspace"])
    let client: Set = ["EtcdClient", "Coordination"]
    for target in ["Sidecar", "Cleaning", "Adapters"].flatMap(Self.targets) {
      let reached = Self.reached(from: target)
      #expect(reached.isDisjoint(with: node) == (target != "EmbeddedStore"), "\(target)")
      #expect(reached.isDisjoint(with: client) == (target != "EtcdStore"), "\(target)")
    }
  }

  @Test("The library for cache servers needs neither the sidecar's code nor etcd's messages")
  func clientLibrary() {
    #expect(
      Self.reached(from: "LeaseholdClient") == ["LeaseholdClientCore", "PKI", "Primitives", "TextFormats", "Wire"])
  }

  @Test("Janitors and adapters know the sidecar's protocols, and not the sidecar")
  func tools() {
    for target in ["Cleaning", "Adapters"].flatMap(Self.targets) {
      #expect(Self.reached(from: target).isDisjoint(with: ["CacheSidecar", "InsightCore"]), "\(target)")
    }
  }

  @Test("Walking, deciding and deleting need neither a node, nor a sidecar, nor a socket")
  func folders() {
    #expect(Self.reached(from: "FolderCore") == ["Primitives", "SpaceRule", "ToolProfiles"])
    #expect(Self.reached(from: "FolderCleaner") == Self.reached(from: "FolderIO").union(["FolderIO"]))
    #expect(Self.reached(from: "ToolProfiles") == [])
    #expect(
      Self.reached(from: "FolderIO") == [
        "FolderCore", "Primitives", "References", "SpaceRule", "SystemCalls", "TextFormats", "ToolProfiles",
      ])
  }

  @Test("The small program needs only the folders' own code, and no library but the parser of arguments")
  func lite() {
    let targets = Self.reached(from: "leasehold-lite")
    #expect(
      targets == [
        "CommandSupport", "EngineAPI", "FolderCleaner", "FolderCommands", "FolderCore", "FolderIO", "Primitives",
        "References", "SpaceRule", "SystemCalls", "TextFormats", "ToolProfiles",
      ])
    let lines = targets.flatMap { Self.sources[$0, default: []] }.flatMap {
      $0.lines.filter { $0.hasPrefix("import ") }
    }
    let others = Set(lines.map { String($0.dropFirst("import ".count)) }).subtracting(targets)
    let ofToolchain: Set = ["Dispatch", "FoundationEssentials", "Glibc", "Synchronization"]
    let ownHeaders: Set = ["CChecksum", "CFolders", "CLinux", "CPrefetch"]
    #expect(others.subtracting(ofToolchain).subtracting(ownHeaders) == ["ArgumentParser", "DequeModule"])
  }

  @Test(
    "A cache's folder is listed in one place, and changed in three",
    arguments: [
      (["leasehold_list(", "readdir("], ["FolderListing"]),
      (["unlinkat(", "renameat(", "rmdir("], ["EmptiedFolders", "Trash", "TrashIndex"]), ([".move("], ["CacheFolder"]),
    ])
  func systemCalls(_ calls: [String], _ files: [String]) {
    let callers = SourceTree.swift.filter { $0.product == "Cleaning" && $0.text.has(anyOf: calls) }
    #expect(callers.map(\.path) == files.map { "Sources/Cleaning/FolderIO/\($0).swift" })
  }

  @Test("The commands of the core reach neither the folder tools nor the adapters")
  func coreCommands() {
    let ofTools: Set = ["AdapterCommands", "Program", "WatchCommands"]
    let core = Self.targets(of: "Commands").subtracting(ofTools)
    #expect(core.isSuperset(of: ["ClusterCommands", "CoordinationCommands", "EntryCommands", "ServerCommands"]))
    let tools = ofTools.union(["Cleaning", "Adapters"].flatMap(Self.targets))
    for target in core { #expect(Self.reached(from: target).intersection(tools) == [], "\(target)") }
  }

  @Test("The executable only starts the program, which only puts the commands together")
  func program() {
    #expect(Self.sources["leasehold"]?.count == 1 && Self.imports["leasehold"] == ["Program"])
    #expect(Self.imports.filter { $0.value.contains("Program") }.keys.sorted() == ["leasehold"])
  }
}
