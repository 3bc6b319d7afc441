/// The facts about the other machines of a cluster.
extension Checkup {
  /// A sidecar that has a session with a member.
  package struct Attached: Hashable, Sendable {
    package var name: String
    package var member: String
    /// The role in its certificate.
    package var role: String?
    package var isTemporary = false
    /// Tells two processes with one name apart. Nil for a command, and so is `version`.
    package var process: String?
    package var version: String?
    package var refusedReload: String?
    package var configDifference: ConfigDifference?

    package init(name: String, member: String) {
      self.name = name
      self.member = member
    }
  }

  /// What only a member's own process knows.
  package struct MemberState: Hashable, Sendable {
    package var refusedReload: String?
    package var configDifference: ConfigDifference?
    package var isDiskFull = false
    package var disks: [DataDisk] = []
    /// The least by which its clock is ahead of that of the member that has asked it; negative if it is behind.
    package var clockAheadMilliseconds: Int64 = 0
  }

  /// The disk with a member's data directory, or with its log.
  package struct DataDisk: Hashable, Sendable {
    package var folder: String
    package var freeBytes: Int64
    package var totalBytes: Int64

    package init(folder: String, freeBytes: Int64, totalBytes: Int64) {
      self.folder = folder
      self.freeBytes = freeBytes
      self.totalBytes = totalBytes
    }
  }

  /// A client that a member has just refused, although its certificate is from a trusted authority.
  package struct RefusedClient: Hashable, Sendable {
    package enum Reason: String, Hashable, Sendable {
      case expired, revoked
      /// The certificate is not valid yet.
      case early
    }

    /// The name in the certificate, without its role.
    package var name: String
    package var reason: Reason
    /// The certificate's validity in wall time.
    package var beginsMilliseconds: Int64 = 0
    package var endsMilliseconds: Int64 = 0

    package init(name: String, reason: Reason) {
      self.name = name
      self.reason = reason
    }
  }

  /// The revocation lists in one file.
  package struct RevocationFile: Hashable, Sendable {
    package var file: String
    /// Whom it shuts out: `clients`.
    package var use: String
    /// Nil for the machine that has made the checkup.
    package var machine: String?
    /// Whether all certificates are refused after `endsMilliseconds`.
    package var isStrict: Bool
    /// The wall time at which the newest list was signed, and at which the first one ends, if any does.
    package var signedMilliseconds: Int64 = 0
    package var endsMilliseconds: Int64?
    package var entries: Int64 = 0
    /// Why the file cannot be read.
    package var problem: String?

    package init(file: String, use: String, isStrict: Bool) {
      self.file = file
      self.use = use
      self.isStrict = isStrict
    }
  }

  /// A setting of a cache for which the members have different values.
  package struct Disagreement: Hashable, Sendable {
    package var setting: String
    /// By member; empty where it is not set.
    package var values: [String: String]
  }
}
