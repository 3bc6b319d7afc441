// swift-tools-version: 6.2
import PackageDescription

// Arrows of the design, enforced here: a pure target may import the standard library, Collections and
// other pure targets; everything that touches a clock, a disk, a socket or a C library is a shell.

func pure(_ name: String, _ dependencies: [Target.Dependency] = []) -> Target {
  .target(name: name, dependencies: dependencies)
}

/// Tests that compare and wait. Optimizing them takes twice as long as all the rest of their compilation, and gains nothing:
/// the product that they drive is optimized.
func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
  .testTarget(
    name: name, dependencies: dependencies,
    swiftSettings: [.unsafeFlags(["-Onone"], .when(configuration: .release))])
}

/// Tests that compute: simulations, models, and readers of ten thousands of events.
func computingTests(_ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
  .testTarget(name: name, dependencies: dependencies, exclude: exclude)
}

/// LMDB must find the program's own `fdatasync` (`StepwiseSync`) before the C library's.
let ownSync = ["-Xlinker", "--export-dynamic-symbol=fdatasync"]

let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let nioHTTP1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioWebSocket = Target.Dependency.product(name: "NIOWebSocket", package: "swift-nio")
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
    .library(name: "EtcdClient", targets: ["EtcdClient"]),
    .library(name: "Coordination", targets: ["Coordination"]),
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
    // Pure core
    pure("Primitives", ["CChecksum", "CPrefetch"]),
    pure("Raft", ["Primitives", collections]),
    pure("Keyspace", ["Primitives", "CPrefetch", collections]),
    pure("Leases", ["Primitives", collections]),
    pure("LogFormat", ["Primitives"]),
    pure("StateMachine", ["Primitives", "Keyspace", "Leases"]),
    pure("BoltFormat", ["Primitives"]),
    pure("EtcdFile", ["Primitives", "BoltFormat", "Keyspace", "Leases", "StateMachine"]),
    pure("NodeCore", ["Primitives", "LogFormat", "Raft", "Keyspace", "Leases", "StateMachine", "PeerProtocol"]),
    pure("SidecarCore", ["Primitives", "Keyspace", collections]),
    pure("BucketCore", ["Primitives", "SidecarCore"]),
    pure("CoordinationCore", ["Primitives"]),
    pure("PeerProtocol", ["Primitives", "Raft", "StateMachine", "Leases"]),

    // C libraries of the system
    .systemLibrary(
      name: "CLibcrypto", pkgConfig: "libcrypto", providers: [.apt(["libssl-dev"])]),
    .systemLibrary(
      name: "CLMDB", pkgConfig: "lmdb", providers: [.apt(["liblmdb-dev"])]),
    .systemLibrary(
      name: "CLibyaml", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
    .systemLibrary(name: "CMimalloc", providers: [.apt(["libmimalloc-dev"])]),
    .systemLibrary(
      name: "CNghttp2", pkgConfig: "libnghttp2", providers: [.apt(["libnghttp2-dev"])]),
    .systemLibrary(name: "CZlib", pkgConfig: "zlib", providers: [.apt(["zlib1g-dev"])]),

    .systemLibrary(name: "CLibcrypt"),
    .systemLibrary(name: "CLinux"),
    .systemLibrary(name: "CChecksum"),
    .systemLibrary(name: "CPrefetch"),

    // Shells
    // swift-metrics has a module Metrics, and a program may use both packages.
    .target(name: "ServerMetrics"),
    .target(name: "LogStorage", dependencies: ["CLinux", "Primitives", "LogFormat", logging]),
    .target(
      name: "StateStorage",
      dependencies: [
        "CLinux", "CLMDB", "CPrefetch", "Primitives", "Keyspace", "Leases", "StateMachine", "LogStorage", logging,
      ]),
    .target(name: "PKI", dependencies: ["CLibcrypt", "CLibcrypto"]),
    .target(name: "EtcdAPI", dependencies: [protobuf, nioCore], exclude: ["Protos"]),
    .target(
      name: "Wire",
      dependencies: ["CNghttp2", "CZlib", nioCore, nioPosix, nioHTTP1, nioWebSocket, nioSSL, logging]),
    .target(
      name: "EtcdClient",
      dependencies: [
        "EtcdAPI", "PKI", "Primitives", "Wire", collections, logging, nioCore, nioPosix, protobuf,
      ]),
    .target(
      name: "Coordination", dependencies: ["CoordinationCore", "EtcdClient", "Primitives", lifecycle, logging]),
    .target(name: "Gateway", dependencies: ["EtcdAPI", "Wire", nioCore, nioPosix, protobuf]),
    .target(
      name: "PeerTransport",
      dependencies: ["Primitives", "Raft", "PeerProtocol", "Wire", nioCore, nioPosix, nioSSL, logging, collections]),
    .target(
      name: "ClusterNode",
      dependencies: [
        "Primitives", "Raft", "Keyspace", "Leases", "LogFormat", "StateMachine", "PeerProtocol", "PeerTransport",
        "NodeCore", "BoltFormat", "EtcdFile",
        "LogStorage", "StateStorage", "PKI", "ServerMetrics", "EtcdAPI", "Wire", logging, nioCore, nioPosix,
        collections,
      ]),
    .target(
      name: "CacheSidecar",
      dependencies: [
        "Primitives", "Keyspace", "SidecarCore", "BucketCore", "CoordinationCore", "StateMachine", "ClusterNode",
        "EtcdClient", "Wire", "PKI", "ServerMetrics",
        logging, nioCore, nioPosix, nioHTTP1,
      ],
      exclude: [
        "Page/page.html"
      ]),
    .target(name: "Settings", dependencies: ["CLibyaml", "Primitives"]),
    .executableTarget(
      name: "leasehold",
      dependencies: [
        "CMimalloc", "Primitives", "PKI", "Wire", "Gateway", "Keyspace", "StateMachine", "LogStorage", "StateStorage",
        "PeerProtocol",
        "PeerTransport",
        "ClusterNode", "ServerMetrics",
        "SidecarCore", "BucketCore", "CacheSidecar", "EtcdClient", "Coordination", "CLinux", "Settings",
        arguments, logging, nioCore, nioPosix, nioHTTP1,
      ]),

    // Tests
    .target(
      name: "TestSupport", dependencies: ["Primitives", "Keyspace", "StateMachine", "LogStorage"],
      path: "Tests/TestSupport"),
    tests("PrimitivesTests", ["Primitives"]),
    computingTests("RaftTests", ["Primitives", "Raft"], exclude: ["Traces"]),
    computingTests("KeyspaceTests", ["Keyspace", "TestSupport"]),
    computingTests("LeasesTests", ["Leases"]),
    computingTests("StateMachineTests", ["StateMachine", "TestSupport"]),
    computingTests("BoltFormatTests", ["BoltFormat", "Primitives"]),
    computingTests(
      "EtcdFileTests",
      ["EtcdFile", "BoltFormat", "Keyspace", "Leases", "StateMachine", "Primitives", "TestSupport"],
      exclude: ["etcd-3.4.23.db"]),
    tests("SettingsTests", ["Settings", "Primitives"]),
    computingTests("LogStorageTests", ["LogStorage", "LogFormat", "Primitives", "TestSupport"]),
    computingTests(
      "StateStorageTests",
      ["StateStorage", "LogStorage", "StateMachine", "Keyspace", "Leases", "Primitives", "TestSupport"]),
    tests("PKITests", ["PKI"]),
    tests("WireTests", ["Wire", "TestSupport", nioCore, nioPosix, nioEmbedded]),
    tests(
      "EtcdClientTests",
      ["EtcdClient", "EtcdAPI", "Wire", "PKI", "TestSupport", logging, nioCore, nioPosix, nioEmbedded, protobuf]),
    tests(
      "ClusterNodeTests",
      [
        "ClusterNode", "Gateway", "EtcdAPI", "Wire", "StateMachine", "Raft", "Keyspace", "Leases", "LogStorage",
        "StateStorage", "PKI", "Primitives", "ServerMetrics",
        "TestSupport",
        nioCore, nioPosix, nioEmbedded, logging,
      ]),
    tests("PeerProtocolTests", ["PeerProtocol", "Raft", "StateMachine", "Primitives", "TestSupport"]),
    tests(
      "PeerTransportTests",
      [
        "PeerTransport", "PeerProtocol", "Raft", "StateMachine", "Primitives", "PKI", "Wire", "TestSupport", nioCore,
        nioPosix, logging,
      ]),
    tests("SidecarCoreTests", ["SidecarCore", "TestSupport"]),
    tests("BucketCoreTests", ["BucketCore", "SidecarCore", "Primitives", "PKI"]),
    computingTests("CoordinationCoreTests", ["CoordinationCore", "EtcdClient", "Primitives", "TestSupport"]),
    tests(
      "CoordinationTests",
      [
        "Coordination", "CoordinationCore", "EtcdClient", "EtcdAPI", "Wire", "TestSupport", lifecycle, logging, nioCore,
        nioPosix, protobuf,
      ]),
    computingTests(
      "SimulatorTests",
      [
        "Primitives", "Raft", "Keyspace", "StateMachine", "LogStorage", "PeerProtocol", "NodeCore", "SidecarCore",
        "TestSupport",
      ]),
    tests(
      "NodeCoreTests",
      ["Primitives", "LogFormat", "Raft", "Keyspace", "StateMachine", "PeerProtocol", "NodeCore"]),
    computingTests("StyleTests", ["TestSupport"]),
    tests(
      "CacheSidecarTests",
      [
        "CacheSidecar", "ClusterNode", "StateMachine", "SidecarCore", "Keyspace", "LogStorage", "Primitives", "Wire",
        "TestSupport", nioCore, nioPosix, logging,
      ]),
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
      dependencies: ["AllocationCounter", "Primitives", "Keyspace", "Leases", "LogFormat", "StateMachine"],
      path: "Tests/MicroBenchmarks", exclude: ["run", "allocations.txt"]),
  ]
}

// Swift checks at run time that no two accesses to one variable overlap; in our hot paths, whose state lives in classes
// and is reached through C callbacks, that costs several percent of the CPU. Debug builds check.
for target in package.targets where target.type != .system {
  target.swiftSettings =
    (target.swiftSettings ?? []) + [
      .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release))
    ]
}

// The release build of the program contains Swift's libraries, so it runs on machines without Swift. The linker takes only what
// is used: without `import Foundation` that is half the size, because language data belongs to Foundation, and not to
// FoundationEssentials.
for target in package.targets where target.name == "leasehold" {
  let libraries = [
    "_FoundationCShims", "_FoundationCollections", "_FoundationICU", "CoreFoundation", "FoundationInternationalization",
  ]
  let flags =
    ["-static-stdlib", "-use-ld=lld", "-Xlinker", "--no-export-dynamic"] + ownSync + libraries.map { "-l\($0)" }
  target.linkerSettings = [.unsafeFlags(flags, .when(configuration: .release))]
}

for target in package.targets where target.name == "StateStorageTests" {
  target.linkerSettings = [.unsafeFlags(ownSync)]
}

// Examples/BuildEngine is a package of its own. Whoever has built everything here need not build it all again for that one:
// `LEASEHOLD_EXAMPLES=1 swift build` makes its program too.
if Context.environment["LEASEHOLD_EXAMPLES"] != nil {
  let sources = "Examples/BuildEngine/Sources"
  package.dependencies.append(.package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2"))
  package.targets += [
    .systemLibrary(
      name: "CHiredis", path: "\(sources)/CHiredis", pkgConfig: "hiredis", providers: [.apt(["libhiredis-dev"])]),
    .target(name: "RedisTasks", dependencies: ["CHiredis", "Coordination"], path: "\(sources)/RedisTasks"),
    .executableTarget(
      name: "build-engine",
      dependencies: [
        "RedisTasks", "Coordination", "EtcdClient", arguments, logging, nioCore, nioPosix, lifecycle,
        .product(name: "Subprocess", package: "swift-subprocess"),
      ], path: "\(sources)/build-engine"),
  ]
}
