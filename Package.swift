// swift-tools-version: 6.2
import PackageDescription

// A target may import only what it lists here. Sources/README.md explains the folders, and what checks the imports.

/// A target that touches a clock, a disk, a socket or a C library. `path` is below `Sources`, and ends with its name.
func shell(
  _ path: String, _ dependencies: [Target.Dependency], exclude: [String] = [], plugins: [Target.PluginUsage] = []
) -> Target {
  let folder = String(path.split(separator: "/")[1])
  // No two targets of a build may have the same name, and users of the libraries need these for their own.
  let prefixed = ["Adapters", "CallbackCore", "Callbacks", "Gateway", "Settings"]
  let name = prefixed.contains(folder) ? "Leasehold\(folder)" : folder
  return .target(
    name: name, dependencies: dependencies, path: "Sources/\(path)", exclude: exclude,
    plugins: plugins)
}

/// A target that imports only the standard library, Collections, other pure targets, and FoundationEssentials for its pure
/// functions. `PurityTests` see to that.
func pure(_ path: String, _ dependencies: [Target.Dependency]) -> Target { shell(path, dependencies) }

/// A target below `Sources/Commands`. Its code runs once for each command, so it is optimized for size, to shorten the build.
func commands(_ folder: String, _ dependencies: [Target.Dependency]) -> Target {
  .target(
    name: "Leasehold\(folder)", dependencies: dependencies, path: "Sources/Commands/\(folder)",
    swiftSettings: optimizedForSize())
}

func optimizedForSize() -> [SwiftSetting] { [.unsafeFlags(["-Osize"], .when(configuration: .release))] }

func system(_ name: String, pkgConfig: String? = nil, apt: String? = nil) -> Target {
  .systemLibrary(name: name, path: "Sources/C/\(name)", pkgConfig: pkgConfig, providers: apt.map { [.apt([$0])] })
}

/// Helpers that several test targets share.
func support(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
  .target(name: name, dependencies: dependencies, path: "Tests/Swift/\(name)")
}

/// Tests that compute: simulations, models, and readers of ten thousands of events.
func computingTests(_ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
  .testTarget(
    name: name, dependencies: dependencies + ["SerialByDefault", "ShortForm"], path: "Tests/Swift/\(name)",
    exclude: exclude)
}

/// Optimizing takes at least twice as long as the rest of a compilation. A separate job for the module would expand the macros
/// a second time.
func unoptimized() -> [SwiftSetting] {
  [.unsafeFlags(["-Onone", "-no-emit-module-separately-wmo"], .when(configuration: .release))]
}

/// Tests that spend their time in the product, which is optimized.
func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
  let target = computingTests(name, dependencies)
  target.swiftSettings = unoptimized()
  return target
}

/// Without the second flag, lld drops Swift's tables of types and conformances. The build system swiftbuild does not pass it.
let lld = ["-use-ld=lld", "-Xlinker", "-znostart-stop-gc"]

/// LMDB must find the program's own `fdatasync` (`StepwiseSync`) before the C library's.
let ownSync = ["-Xlinker", "--export-dynamic-symbol=fdatasync"]

/// libdispatch must call the program's own `open` (`DispatchMonitor.swift`).
let ownOpen = ["-Xlinker", "--wrap=open"]

/// The program must not need glibc's `hypotf` (`OlderGlibc.swift`).
let ownHypotenuse = ["-Xlinker", "--wrap=hypotf"]

let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let nioHTTP1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioWebSocket = Target.Dependency.product(name: "NIOWebSocket", package: "swift-nio")
let nioTLS = Target.Dependency.product(name: "NIOTLS", package: "swift-nio")
let nioLocks = Target.Dependency.product(name: "NIOConcurrencyHelpers", package: "swift-nio")
let nioSSL = Target.Dependency.product(name: "NIOSSL", package: "swift-nio-ssl")
let protobuf = Target.Dependency.product(name: "SwiftProtobuf", package: "swift-protobuf")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let lifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let collections = Target.Dependency.product(name: "DequeModule", package: "swift-collections")

let package = Package(
  name: "leasehold",
  products: [
    .executable(name: "leasehold", targets: ["leasehold"]),
    .executable(name: "leasehold-lite", targets: ["leasehold-lite"]),
    .library(name: "EtcdClient", targets: ["EtcdClient"]),
    .library(name: "Coordination", targets: ["Coordination"]),
    .library(name: "LeaseholdClient", targets: ["LeaseholdClient"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
    .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
    // Without traits it needs only FoundationEssentials.
    .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
  ],
  targets: [
    // What everything may use
    pure("Base/Primitives", ["CChecksum", "CPrefetch"]),
    pure("Base/TextFormats", ["Primitives"]),
    pure("Base/SpaceRule", ["Primitives"]),
    pure("Base/References", ["Primitives", "TextFormats"]),
    pure("Base/NodeChoice", []),
    shell("Base/SystemCalls", ["CFolders", "CLinux", "Primitives"]),
    shell("Base/FreedMemory", []),
    shell("Base/CommandSupport", ["CLinux", "Primitives", "SystemCalls", "TextFormats"]),
    shell("Base/PKI", ["CLibcrypt", "CLibcrypto", "Primitives"]),
    shell(
      "Base/Wire",
      ["CNghttp2", "CZlib", "PKI", "TextFormats", logging, nioCore, nioHTTP1, nioPosix, nioSSL, nioTLS, nioWebSocket]),
    // swift-metrics has a module Metrics, and a program may use both packages.
    shell("Base/ServerMetrics", []),
    shell("Base/Settings", ["CLibyaml", "Primitives"]),

    // The cluster node
    pure("Node/Raft", ["Primitives", collections]),
    pure("Node/Keyspace", ["CPrefetch", "Primitives"]),
    pure("Node/Leases", ["Primitives"]),
    pure("Node/StateMachine", ["Keyspace", "Leases", "Primitives"]),
    pure("Node/LogFormat", ["Primitives"]),
    pure("Node/PeerProtocol", ["Primitives", "Raft", "StateMachine"]),
    pure("Node/NodeCore", ["Keyspace", "LogFormat", "PeerProtocol", "Primitives", "Raft", "StateMachine"]),
    pure("Node/BoltFormat", ["Primitives"]),
    pure("Node/EtcdFile", ["BoltFormat", "Keyspace", "Leases", "Primitives", "StateMachine", "TextFormats"]),
    shell("Node/LogStorage", ["CLinux", "LogFormat", "Primitives"]),
    shell(
      "Node/StateStorage", ["CLMDB", "CLinux", "FreedMemory", "Keyspace", "LogStorage", "Primitives", "StateMachine"]),
    shell(
      "Node/PeerTransport", ["PeerProtocol", "Primitives", "Raft", "Wire", collections, logging, nioCore, nioPosix]),
    shell(
      "Node/ClusterNode",
      [
        "BoltFormat", "EtcdAPI", "EtcdCoding", "EtcdFile", "FreedMemory", "Keyspace", "Leases", "LogStorage",
        "NodeCore", "PKI", "PeerProtocol", "PeerTransport", "Primitives", "Raft", "ServerMetrics", "StateMachine",
        "StateStorage", "TextFormats", "Wire", collections, logging, nioCore, nioPosix, protobuf,
      ]),
    shell("Node/Gateway", ["EtcdAPI", "Primitives", "TextFormats", "Wire", nioCore, nioPosix, protobuf]),

    // etcd's API, and the libraries
    shell("Client/EtcdAPI", [nioCore, protobuf], exclude: ["Protos"]),
    shell("Client/EtcdCoding", ["Keyspace", "Primitives", nioCore]),
    shell(
      "Client/EtcdClient", ["EtcdAPI", "Primitives", "Wire", collections, logging, nioCore, nioPosix, protobuf]),
    pure("Client/CoordinationCore", ["Primitives"]),
    shell("Client/Coordination", ["CoordinationCore", "EtcdClient", "Primitives", lifecycle, logging]),
    pure("Client/LeaseholdClientCore", ["Primitives", "TextFormats", collections]),
    shell(
      "Client/LeaseholdClient",
      ["LeaseholdClientCore", "Primitives", "TextFormats", "Wire", lifecycle, logging, nioCore]),

    // The sidecar. Only its two drivers know the node or the client
    pure("Sidecar/AccessLogs", ["Primitives", "TextFormats"]),
    pure(
      "Sidecar/SidecarCore",
      ["AccessLogs", "Keyspace", "Primitives", "References", "SpaceRule", "TextFormats", collections]),
    pure(
      "Sidecar/DeliveryCore",
      ["Keyspace", "Primitives", "References", "SidecarCore", "SpaceRule", "TextFormats", collections]),
    pure(
      "Sidecar/InsightCore",
      ["AccessLogs", "DeliveryCore", "Primitives", "SidecarCore", "SpaceRule", "TextFormats", collections]),
    pure("Sidecar/AttachmentCore", ["DeliveryCore", "InsightCore", "Primitives", "SidecarCore", collections]),
    shell(
      "Sidecar/HostSupport", ["CFolders", "PKI", "Primitives", "References", "SidecarCore", "SystemCalls", logging]),
    shell(
      "Sidecar/CacheSidecar",
      [
        "CoordinationCore", "DeliveryCore", "FreedMemory", "HostSupport", "InsightCore", "Keyspace", "Primitives",
        "References",
        "ServerMetrics", "SidecarCore", "SpaceRule", "TextFormats", "Wire", collections, logging, nioCore, nioPosix,
      ]),
    shell(
      "Sidecar/AttachedSidecars",
      [
        "AttachmentCore", "CacheSidecar", "DeliveryCore", "HostSupport", "InsightCore", "Keyspace", "Primitives",
        "ServerMetrics",
        "SidecarCore", logging,
      ]),
    shell(
      "Sidecar/SidecarServer",
      [
        "AttachedSidecars", "AttachmentCore", "CLinux", "CacheSidecar", "DeliveryCore", "HostSupport", "InsightCore",
        "Keyspace", "PKI", "Primitives", "ServerMetrics",
        "SidecarCore", "TextFormats", "Wire", collections, logging, nioCore, nioPosix,
      ], exclude: ["OpenAPI/meanings.txt", "Page/Web"], plugins: ["EmbedFiles"]),
    pure("Sidecar/CallbackCore", ["DeliveryCore", "LeaseholdClientCore", "Primitives", "SidecarCore", "TextFormats"]),
    shell(
      "Sidecar/Callbacks",
      [
        "CacheSidecar", "DeliveryCore", "HostSupport", "LeaseholdCallbackCore", "LeaseholdClientCore", "Primitives",
        "SidecarCore", "SidecarServer", "TextFormats", "Wire", logging, nioCore,
      ]),
    .plugin(name: "EmbedFiles", capability: .buildTool(), path: "Sources/Plugins/EmbedFiles"),
    shell(
      "Sidecar/EmbeddedStore",
      [
        "CacheSidecar", "ClusterNode", "HostSupport", "InsightCore", "Keyspace", "Primitives", "SidecarCore",
        "StateMachine", collections, nioCore,
      ]),
    shell(
      "Sidecar/EtcdStore",
      ["CacheSidecar", "EtcdClient", "EtcdCoding", "HostSupport", "Keyspace", "Primitives", "SidecarCore", logging]),

    // Cleaning a folder. Only the janitors know the sidecar, and only by its protocols
    pure("Cleaning/ToolProfiles", []),
    pure("Cleaning/FolderCore", ["Primitives", "SpaceRule", "ToolProfiles", collections]),
    shell(
      "Cleaning/FolderIO",
      ["CFolders", "FolderCore", "Primitives", "References", "SystemCalls", "TextFormats", "ToolProfiles"]),
    shell(
      "Cleaning/FolderCleaner", ["FolderCore", "FolderIO", "Primitives", "References", "SpaceRule", "SystemCalls"]),
    shell("Cleaning/EngineAPI", ["SystemCalls", "TextFormats"]),
    shell(
      "Cleaning/FolderCommands",
      [
        "CommandSupport", "EngineAPI", "FolderCleaner", "FolderCore", "FolderIO", "Primitives", "SpaceRule",
        "SystemCalls", "TextFormats",
        "ToolProfiles", arguments,
      ]),
    pure(
      "Cleaning/JanitorCore", ["DeliveryCore", "Primitives", "References", "SidecarCore", "SpaceRule", collections]),
    shell(
      "Cleaning/Janitors",
      [
        "DeliveryCore", "FolderCleaner", "FolderCore", "FolderIO", "HostSupport", "JanitorCore", "Primitives",
        "References",
        "SidecarCore", "SpaceRule", "SystemCalls", "TextFormats", "Wire", collections, nioCore, nioPosix,
      ]),

    // S3, container engines, ccache and remote execution
    pure(
      "Adapters/AdapterCore", ["DeliveryCore", "Primitives", "References", "SidecarCore", "TextFormats", collections]),
    shell(
      "Adapters/Adapters",
      [
        "AdapterCore", "CFolders", "DeliveryCore", "EngineAPI", "FolderCore", "FolderIO", "HostSupport", "JanitorCore",
        "Janitors", "PKI",
        "Primitives", "References", "SidecarCore", "SpaceRule", "TextFormats", "Wire", logging, nioCore, nioPosix,
      ]),

    // The commands of the core. They reach neither Cleaning nor Adapters
    commands(
      "ServiceSupport",
      [
        "AccessLogs", "CMimalloc", "CacheSidecar", "ClusterNode", "CommandSupport", "DeliveryCore", "EtcdClient",
        "HostSupport", "InsightCore", "LeaseholdCallbackCore", "LeaseholdSettings", "LogStorage", "PKI",
        "PeerTransport", "Primitives", "ServerMetrics", "SidecarCore", "SidecarServer", "SystemCalls", "TextFormats",
        "Wire", logging, nioCore, nioPosix,
      ]),
    commands(
      "NodeAccess",
      [
        "CacheSidecar", "CommandSupport", "Coordination", "EtcdClient", "HostSupport", "LeaseholdServiceSupport",
        "LeaseholdSettings", "LogStorage", "NodeChoice", "PKI", "Primitives", "SidecarCore", "SidecarServer",
        "TextFormats", "Wire", arguments, nioCore, nioHTTP1,
      ]),
    commands(
      "ServerCommands",
      [
        "AttachedSidecars", "AttachmentCore", "CFolders", "CacheSidecar", "ClusterNode", "CommandSupport",
        "DeliveryCore", "EmbeddedStore", "EtcdClient", "EtcdStore", "HostSupport", "InsightCore", "LeaseholdCallbacks",
        "LeaseholdGateway", "LeaseholdServiceSupport", "LeaseholdSettings", "LogStorage", "PKI", "PeerProtocol",
        "PeerTransport", "Primitives", "Raft", "ServerMetrics", "SidecarCore", "SidecarServer", "StateMachine",
        "SystemCalls", "TextFormats", "Wire", arguments, logging, nioCore, nioPosix,
      ]),
    commands(
      "ClusterCommands",
      [
        "ClusterNode", "CommandSupport", "DeliveryCore", "EtcdAPI", "EtcdClient", "HostSupport", "LeaseholdNodeAccess",
        "LeaseholdServiceSupport", "LeaseholdSettings", "LogStorage", "NodeChoice", "PKI", "Primitives", "SidecarCore",
        "StateMachine", "SystemCalls", "TextFormats", arguments, nioCore,
      ]),
    commands(
      "EntryCommands",
      [
        "CacheSidecar", "CommandSupport", "DeliveryCore", "HostSupport", "InsightCore", "LeaseholdNodeAccess",
        "LeaseholdServiceSupport", "LeaseholdSettings", "NodeChoice", "PKI", "Primitives", "SidecarCore",
        "SidecarServer", "SystemCalls", "TextFormats", "Wire", arguments, logging, nioCore, nioHTTP1, nioPosix,
      ]),
    commands(
      "CoordinationCommands",
      [
        "AttachedSidecars", "AttachmentCore", "CLinux", "CacheSidecar", "CommandSupport", "Coordination",
        "CoordinationCore", "EtcdClient", "HostSupport", "LeaseholdNodeAccess", "LeaseholdServiceSupport",
        "LeaseholdSettings", "LogStorage", "NodeChoice", "PKI", "Primitives", "SidecarCore", "SidecarServer",
        "SystemCalls", "TextFormats", "Wire", arguments, logging, nioCore, nioPosix,
      ]),

    // The commands of the tools, and the program
    commands(
      "AdapterCommands",
      [
        "AdapterCore", "CacheSidecar", "ClusterNode", "CommandSupport", "EtcdClient", "FolderCommands", "FolderCore",
        "FolderIO", "HostSupport", "InsightCore", "Janitors", "LeaseholdAdapters", "LeaseholdCallbackCore",
        "LeaseholdEntryCommands", "DeliveryCore",
        "LeaseholdNodeAccess", "LeaseholdServiceSupport", "LeaseholdSettings", "NodeChoice", "PKI", "Primitives",
        "References", "ServerMetrics", "SidecarCore", "SidecarServer", "SystemCalls", "TextFormats", "Wire", arguments,
        logging, nioCore, nioHTTP1, nioPosix,
      ]),
    commands(
      "WatchCommands",
      [
        "AdapterCore", "CLinux", "CacheSidecar", "ClusterNode", "CommandSupport", "DeliveryCore", "EngineAPI",
        "FolderCleaner", "FolderCommands", "FolderCore", "FolderIO", "HostSupport", "Janitors", "LeaseholdAdapters",
        "LeaseholdNodeAccess", "LeaseholdServerCommands", "LeaseholdServiceSupport", "LeaseholdSettings", "LogStorage",
        "Primitives", "References", "SidecarCore", "SidecarServer", "TextFormats", arguments, logging, nioPosix,
      ]),
    commands(
      "Program",
      [
        "AccessLogs", "AdapterCore", "CacheSidecar", "CommandSupport", "DeliveryCore", "FolderCommands", "FolderCore",
        "HostSupport", "LeaseholdAdapterCommands", "LeaseholdClusterCommands", "LeaseholdCoordinationCommands",
        "LeaseholdEntryCommands", "LeaseholdGateway", "LeaseholdNodeAccess", "LeaseholdServerCommands",
        "LeaseholdServiceSupport", "LeaseholdSettings", "LeaseholdWatchCommands", "PKI", "Primitives", "SidecarCore",
        "SidecarServer", "TextFormats", "ToolProfiles", arguments,
      ]),
    .executableTarget(name: "leasehold", dependencies: ["LeaseholdProgram"]),
    .executableTarget(name: "leasehold-lite", dependencies: ["FolderCommands"]),

    // C libraries of the system, and headers of our own
    system("CLibcrypto", pkgConfig: "libcrypto", apt: "libssl-dev"),
    system("CLMDB", pkgConfig: "lmdb", apt: "liblmdb-dev"),
    system("CLibyaml", pkgConfig: "yaml-0.1", apt: "libyaml-dev"),
    system("CMimalloc", apt: "libmimalloc-dev"),
    system("CNghttp2", pkgConfig: "libnghttp2", apt: "libnghttp2-dev"),
    system("CZlib", pkgConfig: "zlib", apt: "zlib1g-dev"),
    system("CLibcrypt", apt: "libcrypt-dev"),
    system("CLinux"), system("CChecksum"), system("CPrefetch"), system("CFolders"),

    // Tests
    support("CacheReplays", ["InsightCore", "Primitives", "SidecarCore", "SpaceRule"]),
    support("NodeTestSupport", ["ClusterNode", "Keyspace", "LogStorage", "Primitives", "StateMachine", nioCore]),
    support("SerialByDefault", []),
    support("ShortForm", []),
    support("TestSupport", ["Keyspace", "LogStorage", "Primitives", "StateMachine"]),
    computingTests("BoltFormatTests", ["BoltFormat", "Primitives"]),
    tests(
      "CacheSidecarTests",
      [
        "AdapterCore", "LeaseholdAdapters", "AttachedSidecars", "AttachmentCore", "CacheSidecar", "ClusterNode",
        "DeliveryCore",
        "EmbeddedStore", "EtcdStore",
        "FolderCore", "FolderIO", "HostSupport", "InsightCore", "Janitors", "Keyspace", "LogStorage", "NodeTestSupport",
        "LeaseholdCallbackCore", "LeaseholdCallbacks", "Primitives", "SidecarCore",
        "SidecarServer", "StateMachine", "TestSupport", "TextFormats", "Wire", logging, nioCore, nioPosix,
      ]),
    tests(
      "AdapterCoreTests",
      [
        "AdapterCore", "DeliveryCore", "FolderCore", "PKI", "Primitives", "References", "SidecarCore", "TestSupport",
        "TextFormats",
      ]),
    tests(
      "ClusterNodeTests",
      [
        "ClusterNode", "EtcdAPI", "EtcdCoding", "LeaseholdGateway", "Keyspace", "Leases", "LogStorage", "PKI",
        "Primitives",
        "ServerMetrics", "StateMachine", "StateStorage", "TestSupport", "TextFormats", "Wire", logging, nioCore,
        nioEmbedded, nioPosix, protobuf,
      ]),
    tests("CallbackCoreTests", ["LeaseholdCallbackCore", "DeliveryCore", "Primitives", "SidecarCore", "TextFormats"]),
    computingTests("CoordinationCoreTests", ["CoordinationCore", "EtcdClient", "Primitives", "TestSupport"]),
    tests(
      "CoordinationTests",
      [
        "Coordination", "EtcdAPI", "EtcdClient", "Primitives", "TestSupport", "Wire", lifecycle, logging, nioCore,
        nioPosix,
      ]),
    tests(
      "EtcdClientTests", ["EtcdAPI", "EtcdClient", "PKI", "TestSupport", "Wire", logging, nioCore, nioLocks, nioPosix]),
    computingTests(
      "EtcdFileTests", ["BoltFormat", "EtcdFile", "Keyspace", "Primitives", "StateMachine", "TestSupport"],
      exclude: ["etcd-3.4.23.db"]),
    computingTests(
      "DiskSimulatorTests", ["DeliveryCore", "FolderCore", "JanitorCore", "Primitives", "SidecarCore", "SpaceRule"]),
    tests("FolderCoreTests", ["FolderCore", "Primitives", "SpaceRule"]),
    tests("FolderIOTests", ["FolderCore", "FolderIO", "Primitives", "SystemCalls", "TestSupport", "ToolProfiles"]),
    tests("KeyspaceTests", ["Keyspace", "Primitives", "TestSupport"]),
    tests("LeaseholdClientCoreTests", ["LeaseholdClientCore", "Primitives", "TextFormats"]),
    tests(
      "LeaseholdClientTests", ["LeaseholdClient", "TestSupport", "TextFormats", "Wire", lifecycle, logging, nioCore]),
    computingTests("LeasesTests", ["Leases", "Primitives"]),
    tests("LogStorageTests", ["LogFormat", "LogStorage", "Primitives", "TestSupport"]),
    tests("NodeChoiceTests", ["NodeChoice"]),
    tests(
      "NodeCoreTests", ["Keyspace", "LogFormat", "NodeCore", "PeerProtocol", "Primitives", "Raft", "StateMachine"]),
    tests("PKITests", ["PKI", "TestSupport"]),
    tests("PeerProtocolTests", ["PeerProtocol", "Primitives", "Raft", "StateMachine", "TestSupport"]),
    tests(
      "PeerTransportTests",
      ["PKI", "PeerProtocol", "PeerTransport", "Primitives", "Raft", "TestSupport", "Wire", logging, nioCore, nioPosix]),
    tests("PrimitivesTests", ["Primitives", "TextFormats"]),
    computingTests("RaftTests", ["Primitives", "Raft"], exclude: ["Traces"]),
    tests("SettingsTests", ["Primitives", "LeaseholdSettings"]),
    tests(
      "SidecarCoreTests",
      [
        "AccessLogs", "AttachmentCore", "CacheReplays", "CacheSidecar", "DeliveryCore", "InsightCore", "Keyspace",
        "Primitives", "References", "SidecarCore", "TestSupport", "TextFormats",
      ]),
    computingTests(
      "SimulatorTests",
      [
        "CacheSidecar", "ClusterNode", "DeliveryCore", "EmbeddedStore", "HostSupport", "Keyspace",
        "LeaseholdCallbackCore", "LeaseholdCallbacks", "LeaseholdClientCore", "LogStorage", "NodeCore",
        "NodeTestSupport",
        "PeerProtocol", "Primitives", "Raft", "SidecarCore", "StateMachine",
        "TestSupport", logging, nioCore, nioEmbedded,
      ]),
    tests("StateMachineTests", ["Keyspace", "Primitives", "StateMachine", "TestSupport"]),
    computingTests(
      "StateStorageTests",
      ["Keyspace", "Leases", "LogStorage", "Primitives", "StateMachine", "StateStorage", "TestSupport"]),
    computingTests("StyleTests", ["TestSupport"]),
    tests(
      "WireTests", ["CNghttp2", "CZlib", "TestSupport", "Wire", logging, nioCore, nioEmbedded, nioLocks, nioPosix]),
  ],
  swiftLanguageModes: [.v6]
)

// Built on demand (Tests/MicroBenchmarks/run), so that no other build pays for them.
if Context.environment["LEASEHOLD_MICROBENCHMARKS"] != nil {
  package.products.append(.executable(name: "MicroBenchmarks", targets: ["MicroBenchmarks"]))
  package.targets += [
    .target(name: "AllocationCounter", path: "Tests/AllocationCounter"),
    .executableTarget(
      name: "MicroBenchmarks",
      dependencies: [
        "AllocationCounter", "EtcdAPI", "EtcdCoding", "Primitives", "Keyspace", "Leases", "LogFormat", "StateMachine",
        nioCore, protobuf,
      ],
      path: "Tests/MicroBenchmarks", exclude: ["run", "allocations.txt"]),
  ]
}

// Built on demand too (Tests/Benchmarks/run --only decisions).
if Context.environment["LEASEHOLD_DECISIONS"] != nil {
  package.products.append(.executable(name: "Decisions", targets: ["Decisions"]))
  package.targets.append(
    .executableTarget(
      name: "Decisions", dependencies: ["CacheReplays", "InsightCore", "Primitives", "SidecarCore"],
      path: "Tests/Benchmarks/Decisions"))
}

// `Tests/run --quick` names a few test targets. SwiftPM links all tests into one program, so the others have to leave.
if let names = Context.environment["LEASEHOLD_ONLY"] {
  var (needed, open): (Set<String>, [String]) = ([], names.split(separator: " ").map(String.init))
  while let name = open.popLast() {
    guard needed.insert(name).inserted, let target = package.targets.first(where: { $0.name == name }) else { continue }
    for case .byNameItem(let dependency, _) in target.dependencies { open.append(dependency) }
  }
  package.targets.removeAll { !needed.contains($0.name) && $0.type != .plugin }
  package.products = []
}

// Swift checks at run time that no two accesses to one variable overlap. The optimized build leaves the checks out of these
// targets, where they have a measurable cost (docs/internals/tuning.md). Debug builds and `Config/compile --quick` have
// them. The libraries import none of these targets.
let hotTargets = ["ClusterNode", "EtcdCoding", "FolderCleaner", "FolderIO", "Janitors", "Keyspace"]
for target in package.targets where hotTargets.contains(target.name) {
  target.swiftSettings = [.unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release))]
}

// These run once for each command too, or mostly wait for another program.
let coldTargets = [
  "CommandSupport", "EngineAPI", "FolderCommands", "LeaseholdAdapters", "LeaseholdSettings", "NodeChoice",
]
for target in package.targets where coldTargets.contains(target.name) {
  target.swiftSettings = optimizedForSize()
}

// The release build of a program contains Swift's libraries, so it runs on machines without Swift. The linker takes only what
// is used: without `import Foundation` that is half the size, because language data belongs to Foundation, and not to
// FoundationEssentials.
for target in package.targets where ["leasehold", "leasehold-lite"].contains(target.name) {
  let libraries = [
    "_FoundationCShims", "_FoundationCollections", "_FoundationICU", "CoreFoundation", "FoundationInternationalization",
  ]
  let ofServers = target.name == "leasehold" ? ownSync + ownHypotenuse : []
  let flags =
    ["-static-stdlib", "-Xlinker", "--no-export-dynamic"] + lld + ownOpen + ofServers
    + libraries.map { "-l\($0)" }
  target.linkerSettings = [.unsafeFlags(flags, .when(configuration: .release))]
}

// All tests are one program, so these settings apply to all. They get the linker and the allocator of the product.
for target in package.targets where target.name == "StateStorageTests" {
  target.linkerSettings = [.unsafeFlags(ownSync + lld), .linkedLibrary("mimalloc")]
}

// Examples/BuildEngine and Examples/SwiftCache are packages of their own. With `LEASEHOLD_EXAMPLES=1` their programs are
// products here, so that the libraries need not be built again for each.
if Context.environment["LEASEHOLD_EXAMPLES"] != nil {
  let sources = "Examples/BuildEngine/Sources"
  package.dependencies.append(.package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2"))
  package.targets += [
    .systemLibrary(
      name: "CHiredis", path: "\(sources)/CHiredis", pkgConfig: "hiredis", providers: [.apt(["libhiredis-dev"])]),
    .target(
      name: "RedisTasks", dependencies: ["CHiredis", "Coordination"], path: "\(sources)/RedisTasks",
      swiftSettings: unoptimized()),
    .executableTarget(
      name: "build-engine",
      dependencies: [
        "RedisTasks", "Coordination", "EtcdClient", "LeaseholdClient", arguments, logging, nioCore, nioPosix, lifecycle,
        .product(name: "Subprocess", package: "swift-subprocess"),
      ], path: "\(sources)/build-engine", swiftSettings: unoptimized()),
  ]

  package.dependencies.append(
    .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1", traits: []))
  package.dependencies.append(.package(url: "https://github.com/apple/swift-nio-extras", from: "1.34.1"))
  let ofServer: [Target.Dependency] = [
    "LeaseholdClient", arguments, nioCore, nioPosix, .product(name: "_NIOFileSystem", package: "swift-nio"),
    .product(name: "Hummingbird", package: "hummingbird"), .product(name: "NIOHTTPTypes", package: "swift-nio-extras"),
  ]
  package.targets += [
    .executableTarget(name: "swift-cache", dependencies: ofServer, path: "Examples/SwiftCache/Sources/swift-cache"),
    // For Tests/Benchmarks/run --only library
    .executableTarget(name: "bare-cache", dependencies: ofServer + [lifecycle], path: "Tests/Benchmarks/BareCache"),
    .executableTarget(name: "hit-flood", dependencies: ["LeaseholdClient"], path: "Tests/Benchmarks/HitFlood"),
  ]
}
