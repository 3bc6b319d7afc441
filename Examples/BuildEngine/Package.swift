// swift-tools-version: 6.2
import PackageDescription

let package = Package(
  name: "BuildEngine",
  dependencies: [
    .package(name: "leasehold", path: "../.."),
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    .package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2"),
  ],
  targets: [
    .systemLibrary(name: "CHiredis", pkgConfig: "hiredis", providers: [.apt(["libhiredis-dev"])]),
    .target(
      name: "RedisTasks", dependencies: ["CHiredis", .product(name: "Coordination", package: "leasehold")]),
    .executableTarget(
      name: "build-engine",
      dependencies: [
        "RedisTasks",
        .product(name: "Coordination", package: "leasehold"),
        .product(name: "EtcdClient", package: "leasehold"),
        .product(name: "LeaseholdClient", package: "leasehold"),
        .product(name: "ArgumentParser", package: "swift-argument-parser"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "NIOCore", package: "swift-nio"),
        .product(name: "NIOPosix", package: "swift-nio"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        .product(name: "Subprocess", package: "swift-subprocess"),
      ]),
  ],
  swiftLanguageModes: [.v6])
