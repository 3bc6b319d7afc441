import TextFormats

// The JSON of the facts in `Checkup+Fleet.swift`.

extension Checkup {
  func encodeFleet(into writer: inout JSONWriter) {
    Attached.encode(attached, into: &writer)
    writer.member("shared_names", texts: sharedNames)
    if !oldReleases.isEmpty { writer.member("old_releases", texts: oldReleases) }
    if !foreignKeys.isEmpty { writer.member("foreign_keys", texts: foreignKeys) }
    writer.array("revocation_lists") { writer in
      for file in revocationFiles { writer.object { file.encode(into: &$0) } }
    }
    writer.array("refused_clients") { writer in
      for client in refusedClients { writer.object { client.encode(into: &$0) } }
    }
  }

  mutating func decodeFleet(_ value: JSONValue) {
    attached = Attached.list(in: value)
    sharedNames = value.textsByName("shared_names")
    oldReleases = value.textsByName("old_releases")
    foreignKeys = value.texts("foreign_keys")
    revocationFiles = value.elements("revocation_lists").map(RevocationFile.init(json:))
    refusedClients = value.elements("refused_clients").compactMap(RefusedClient.init(json:))
  }
}

extension Checkup.Attached {
  /// Writes the member `attached`.
  package static func encode(_ all: [Self], into writer: inout JSONWriter) {
    writer.array("attached") { writer in for one in all { writer.object { one.encode(into: &$0) } } }
  }

  /// Reads the member `attached`.
  package static func list(in value: JSONValue) -> [Self] { value.elements("attached").map(Self.init(json:)) }

  private func encode(into writer: inout JSONWriter) {
    writer.member("name", name)
    writer.member("member", member)
    if let role { writer.member("role", role) }
    writer.member("temporary", isTemporary)
    if let process { writer.member("process", process) }
    if let version { writer.member("version", version) }
    if let refusedReload { writer.member("refused_reload", refusedReload) }
    configDifference?.encode(asMemberOf: &writer)
  }

  private init(json value: JSONValue) {
    self.init(name: value.text("name") ?? "", member: value.text("member") ?? "")
    role = value.text("role")
    isTemporary = value["temporary"] == .bool(true)
    process = value.text("process")
    version = value.text("version")
    refusedReload = value.text("refused_reload")
    configDifference = Checkup.ConfigDifference(in: value)
  }
}

extension Checkup.MemberState {
  func encode(into writer: inout JSONWriter) {
    if let refusedReload { writer.member("refused_reload", refusedReload) }
    configDifference?.encode(asMemberOf: &writer)
    writer.member("disk_full", isDiskFull)
    Checkup.DataDisk.encode(disks, into: &writer)
    writer.member("clock_ahead", secondsOfMilliseconds: clockAheadMilliseconds)
  }

  init(json value: JSONValue) {
    self.init(refusedReload: value.text("refused_reload"), isDiskFull: value["disk_full"] == .bool(true))
    configDifference = Checkup.ConfigDifference(in: value)
    disks = Checkup.DataDisk.list(in: value)
    clockAheadMilliseconds = value.milliseconds("clock_ahead") ?? 0
  }
}

extension Checkup.DataDisk {
  /// Writes the member `disks`.
  static func encode(_ all: [Self], into writer: inout JSONWriter) {
    writer.array("disks") { writer in
      for disk in all {
        writer.object { writer in
          writer.member("folder", disk.folder)
          writer.member("free", disk.freeBytes)
          writer.member("total", disk.totalBytes)
        }
      }
    }
  }

  static func list(in value: JSONValue) -> [Self] {
    value.elements("disks").map {
      Self(folder: $0.text("folder") ?? "", freeBytes: $0.whole("free"), totalBytes: $0.whole("total"))
    }
  }
}

extension Checkup.RefusedClient {
  fileprivate func encode(into writer: inout JSONWriter) {
    writer.member("name", name)
    writer.member("reason", reason.rawValue)
    writer.member("begins", timestamp: beginsMilliseconds)
    writer.member("ends", timestamp: endsMilliseconds)
  }

  /// Nil for a reason that only a later version knows.
  fileprivate init?(json value: JSONValue) {
    guard let reason = value.text("reason").flatMap(Reason.init(rawValue:)) else { return nil }
    self.init(name: value.text("name") ?? "", reason: reason)
    beginsMilliseconds = value.timestamp("begins") ?? 0
    endsMilliseconds = value.timestamp("ends") ?? 0
  }
}

extension Checkup.RevocationFile {
  fileprivate func encode(into writer: inout JSONWriter) {
    writer.member("file", file)
    writer.member("use", use)
    if let machine { writer.member("machine", machine) }
    writer.member("strict", isStrict)
    if let problem { return writer.member("reason", problem) }
    writer.member("signed", timestamp: signedMilliseconds)
    if let endsMilliseconds { writer.member("ends", timestamp: endsMilliseconds) }
    writer.member("entries", entries)
  }

  fileprivate init(json value: JSONValue) {
    self.init(file: value.text("file") ?? "", use: value.text("use") ?? "", isStrict: value["strict"] == .bool(true))
    machine = value.text("machine")
    problem = value.text("reason")
    signedMilliseconds = value.timestamp("signed") ?? 0
    endsMilliseconds = value.timestamp("ends")
    entries = value.whole("entries")
  }
}

extension Checkup.Disagreement {
  func encode(into writer: inout JSONWriter) {
    writer.member("setting", setting)
    writer.member("values", texts: values)
  }

  init(json value: JSONValue) { self.init(setting: value.text("setting") ?? "", values: value.textsByName("values")) }
}
