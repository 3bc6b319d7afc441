import CommandSupport
import FoundationEssentials
import Glibc
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import NodeChoice
import Primitives

/// Gathers the facts from which `Choice` decides. It decides nothing itself.
struct MachineSurvey {
  /// A stopped sidecar leaves at least one file whose name begins like this.
  private static let sidecarFiles = [".reserve-", "insight-", "rules-", "api.sock", "events.sock"]

  private let purpose: NodeQuestion.Purpose
  private let cache: String?
  /// Nil if no node is to be inferred from a process.
  private let processes: ServerProcesses?
  private(set) var facts = MachineFacts()

  init(for purpose: NodeQuestion.Purpose, cache: String?, infersNodes: Bool = true) {
    processes = infersNodes ? ServerProcesses() : nil
    self.purpose = purpose
    self.cache = cache
    facts.watch = watch()
    facts.members = Self.names(in: "cluster").compactMap { member(in: "cluster/\($0)") }
    facts.dataFolders = dataFolderNames(withStarting: socketFolders).compactMap(dataFolder)
    facts.serviceHasAPISocket = Self.mayExist(LocalSidecar.socket)
    facts.service = service()
    let port = StatusProbe(port: LocalSidecar.port)
    facts.apiPort = port.port
    facts.isPlainPortStarting = port.port == .closed && processes?.hasPlainPort == true
    facts.otherFolders = otherFolders()
    facts.apiPortOwner = port.port == .plain ? owner(of: port) : nil
    if ![.cache, .events, .pipeline].contains(purpose) { surveyStores() }
  }

  /// Looks for etcd's API. If `LEASEHOLD_API` is set, only the node that it names counts among those in folders.
  private mutating func surveyStores() {
    facts.storePort = StatusProbe(port: LocalSidecar.storePort).port
    facts.serviceHasStoreSocket = Self.mayExist(facts.service?.storeSocket ?? LocalSidecar.etcdSocket)
    if NodeSearch.variable == nil {
      let folders: [String] = dataFolderNames(withStarting: processes?.storeFolders ?? [])
      facts.storeFolders = folders.compactMap(storeFolder)
    } else if let socket = LocalNode.storeSocketBesideVariable {
      let isOfService: Bool = resolvedPath(socket) == resolvedPath(LocalSidecar.etcdSocket)
      facts.variableHasStoreSocket = !isOfService && StatusProbe.accepts(socket)
    }
  }

  private func storeFolder(_ folder: String) -> LocalNode? {
    let node = LocalNode(.dataFolder(folder), .running)
    if StatusProbe.accepts(node.storeSocket) { return node }
    let isStarting: Bool = processes?.storeFolders.contains(resolvedPath(folder)) ?? false
    return isStarting ? LocalNode(node.place, .starting) : nil
  }

  private func watch() -> LocalNode? {
    let watches = LocalWatch.all.filter { cache == nil || $0.cache == cache }
    if watches.contains(where: \.isRunning) { return LocalNode(.watch, .running) }
    // The name of a new watch's cache is not known yet.
    let hasNewWatch = cache == nil && processes?.hasWatch == true
    let hasKnownWatch = processes != nil && watches.contains(where: ServerProcesses.hasProcess)
    if hasNewWatch || hasKnownWatch { return LocalNode(.watch, .starting) }
    return watches.contains { $0.root != nil } ? LocalNode(.watch, .stopped) : nil
  }

  /// The folder of an attached sidecar does not count, because that sidecar may have a role.
  private func member(in folder: String) -> LocalNode? {
    let file = "\(folder)/\(ClusterFolder.memberFile)"
    guard Self.exists(file) else { return nil }
    let text = try? WholeFile.text(file, maxBytes: Limits.maxConfigFileBytes)
    var member = node(.member(folder: folder), in: folder) {
      guard text?.contains("\(SettingsReader.folderVariable)/api.sock") ?? true else { return .elsewhere }
      return isStarted(folder) ? .starting : .stopped
    }
    let hasAnswered = member.state == .running && !member.isSilent
    if !hasAnswered, let cache, let text { member.lacksCache = !text.contains(cache) }
    member.hasData = Self.exists("\(folder)/data")
    return member
  }

  /// Includes the folder that a starting node has yet to make.
  private func dataFolderNames(withStarting paths: Set<String>) -> [String] {
    let names: [String] = paths.compactMap { $0.split(separator: "/").last.map(String.init) }
    let started: [String] = names.filter { paths.contains(resolvedPath($0)) }
    return Set(Self.names(in: ".") + started).filter { $0.hasSuffix(".etcd") || $0 == "sidecar" }.sorted()
  }

  private func dataFolder(_ folder: String) -> LocalNode? {
    let hasSidecarFiles = Self.names(in: folder).contains { Self.sidecarFiles.contains(where: $0.hasPrefix) }
    let node = node(.dataFolder(folder), in: folder) {
      if isStarted(folder) { return .starting }
      return hasSidecarFiles && !StatusProbe.accepts("\(folder)/events.sock") ? .stopped : .elsewhere
    }
    let isNamesake = folder == "sidecar" && node.state == .elsewhere && !hasSidecarFiles
    return isNamesake ? nil : node
  }

  /// The working directory itself, and each `--data-dir` below it, if a node answers there.
  private func otherFolders() -> [LocalNode] {
    let here = resolvedPath(".")
    let known = (facts.members + facts.dataFolders).compactMap(\.folder) + LocalWatch.all.map(\.dataDirectory)
    let unknown = socketFolders.union([here]).subtracting((known + [LocalSidecar.folder]).map(resolvedPath))
    return unknown.sorted().compactMap { $0.path(below: here) }
      .map { LocalNode(.dataFolder($0.isEmpty ? "." : $0), .running) }.filter { StatusProbe.accepts($0.apiSocket) }
  }

  private func service() -> LocalNode? {
    let isInstalled = facts.serviceHasAPISocket || Self.mayExist(LocalSidecar.settingsFile)
    let servesJanitor = purpose == .events && Self.exists(LocalSidecar.folder)
    guard isInstalled || servesJanitor else { return nil }
    return node(.service, in: LocalSidecar.folder) {
      if StatusProbe.accepts(LocalSidecar.eventSocket) { return .elsewhere }
      return ServerProcesses.service() != nil ? .starting : .stopped
    }
  }

  /// `stateWithoutSocket` is asked if nothing listens at the API's socket in this folder.
  private func node(_ place: LocalNode.Place, in folder: String, stateWithoutSocket: () -> LocalNode.State) -> LocalNode
  {
    let socket = "\(folder)/api.sock"
    guard StatusProbe.accepts(socket) else {
      if purpose == .events, StatusProbe.accepts("\(folder)/events.sock") { return LocalNode(place, .running) }
      let isForbidden = access(socket, W_OK) != 0 && errno == EACCES
      return LocalNode(place, isForbidden ? .forbidden : stateWithoutSocket())
    }
    var node = LocalNode(place, .running)
    // The other commands need no cache, and repeat their own requests.
    guard [.cache, .events, .backup].contains(purpose) else { return node }
    // The service may be an attached sidecar, which would pass the question on to its cluster.
    if place == .service, StatusProbe.accepts(node.eventSocket) { return node }
    let status = StatusProbe(socket: socket)
    // etcd's API is ready before the sidecar.
    if status.isStarting, purpose != .backup { node.state = .starting }
    node.isSilent = status.port == .silent
    node.lacksCache = cache.map(status.lacks) ?? false
    return node
  }

  /// Without proof, the port belongs to a node that runs and has no socket for its API.
  private func owner(of port: StatusProbe) -> LocalNode.Place? {
    let nodes = facts.nodesWithSockets
    let running = nodes.filter { StatusProbe.accepts($0.eventSocket) }
    let statuses = running.map { (place: $0.place, status: StatusProbe(socket: $0.apiSocket)) }
    if let epoch = port.epoch, let same = statuses.first(where: { $0.status.epoch == epoch }) { return same.place }
    if let withoutSocket = statuses.first(where: { $0.status.port == .closed }) { return withoutSocket.place }
    // A port that wants a token does not tell.
    return port.epoch == nil ? running.last?.place : nil
  }

  private var socketFolders: Set<String> { processes?.socketFolders ?? [] }

  private func isStarted(_ folder: String) -> Bool { socketFolders.contains(resolvedPath(folder)) }

  private static func names(in folder: String) -> [String] {
    ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).sorted()
  }

  private static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

  /// Also true for users who may not look into its folder, so that they learn that permission is missing.
  static func mayExist(_ path: String) -> Bool { access(path, F_OK) == 0 || errno == EACCES }
}
