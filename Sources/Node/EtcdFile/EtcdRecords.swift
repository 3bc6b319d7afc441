import Keyspace
import Primitives
import StateMachine

/// The record of a lease.
struct EtcdLease {
  var id: LeaseID
  var ttlSeconds: Int64
  /// Stored only by members that persist the remaining time; otherwise 0.
  var remainingSeconds: Int64 = 0
  /// Leasehold's own fields; 0 when they are missing.
  var ttlMilliseconds: Int64 = 0
  var deadlineMilliseconds: Int64 = 0

  init(id: LeaseID, ttlMilliseconds: Int64, deadline: LeaseClock) {
    self.id = id
    self.ttlMilliseconds = ttlMilliseconds
    ttlSeconds = ttlMilliseconds / 1000 + (ttlMilliseconds % 1000 == 0 ? 0 : 1)
    deadlineMilliseconds = deadline.milliseconds
  }

  init(decoding bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
    (id, ttlSeconds) = (0, 0)
    var reader = ProtoFields(bytes[...])
    while let (field, value) = try reader.readField() {
      switch field {
      case 1: id = value.signed
      case 2: ttlSeconds = value.signed
      case 3: remainingSeconds = value.signed
      case OurField.ttlMilliseconds: ttlMilliseconds = value.signed
      case OurField.deadlineMilliseconds: deadlineMilliseconds = value.signed
      default: break
      }
    }
  }

  func encode(into writer: inout ByteWriter) {
    writer.writeField(1, id)
    writer.writeField(2, ttlSeconds)
    writer.writeField(OurField.ttlMilliseconds, ttlMilliseconds)
    writer.writeField(OurField.deadlineMilliseconds, deadlineMilliseconds)
  }
}

extension StoredVersion {
  func encode(into writer: inout ByteWriter) {
    writer.writeField(1, key)
    switch kind {
    case .delete(let cause): writer.writeField(OurField.deletionCause, UInt64(cause.rawValue))
    case .put:
      writer.writeField(2, createRevision)
      writer.writeField(3, revision.main)
      writer.writeField(4, version)
      writer.writeField(5, value)
      writer.writeField(6, lease)
    }
  }

  /// nil for a record without a key, which etcdutl leaves when it raises the revision.
  init?(
    decoding bytes: ArraySlice<UInt8>, at revision: Revision, isTombstone: Bool
  ) throws(DecodingFailure) {
    var record = KeyRecord(
      key: Bytes(), value: Bytes(), createRevision: 0, modRevision: revision.main, version: 0)
    var cause: UInt64 = 0
    var reader = ProtoFields(bytes[...])
    while let (field, value) = try reader.readField() {
      switch field {
      case 1: record.key = value.bytes
      case 2: record.createRevision = value.signed
      case 3: record.modRevision = value.signed
      case 4: record.version = value.signed
      case 5: record.value = value.bytes
      case 6: record.lease = value.signed
      case OurField.deletionCause: cause = value.number
      default: break
      }
    }
    guard !record.key.isEmpty else { return nil }
    guard record.modRevision == revision.main else {
      throw .malformed(
        offset: 0, "a record of revision \(record.modRevision) that is stored under revision \(revision.main)")
    }
    guard isTombstone else {
      self.init(record, sub: revision.sub, kind: .put)
      return
    }
    let deletion = DeletionCause(rawValue: UInt8(clamping: cause)) ?? .deleted
    let tombstone = KeyRecord(
      key: record.key, value: Bytes(), createRevision: 0, modRevision: revision.main, version: 0)
    self.init(tombstone, sub: revision.sub, kind: .delete(deletion))
  }
}

extension AuthUser {
  func encode(into writer: inout ByteWriter) {
    writer.writeField(1, name)
    writer.writeField(2, Bytes(password.bytes))
    for role in roles { writer.writeElement(3, role) }
    var options = ByteWriter()
    options.writeField(1, isWithoutPassword ? 1 as UInt64 : 0)
    writer.writeElement(4, Bytes(options.bytes))
  }

  init(decoding bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
    self.init(name: Bytes(), password: StoredPassword())
    var reader = ProtoFields(bytes[...])
    while let (field, value) = try reader.readField() {
      switch field {
      case 1: name = value.bytes
      case 2: password = StoredPassword(Array(value.slice))
      case 3: roles.append(value.bytes)
      case 4:
        var options = ProtoFields(value.slice)
        while let (option, value) = try options.readField() {
          if option == 1 { isWithoutPassword = value.number != 0 }
        }
      default: break
      }
    }
    roles = Set(roles).sorted()
  }
}

extension AuthRole {
  func encode(into writer: inout ByteWriter) {
    writer.writeField(1, name)
    for permission in permissions {
      var element = ByteWriter()
      element.writeField(1, UInt64(permission.kind.rawValue))
      element.writeField(2, permission.key)
      element.writeField(3, permission.rangeEnd)
      writer.writeElement(2, Bytes(element.bytes))
    }
  }

  init(decoding bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
    self.init(name: Bytes())
    var reader = ProtoFields(bytes[...])
    while let (field, value) = try reader.readField() {
      if field == 1 { name = value.bytes }
      if field == 2 { permissions.append(try AuthPermission(decoding: value.slice)) }
    }
    permissions.sort { ($0.key, $0.rangeEnd) < ($1.key, $1.rangeEnd) }
  }
}

extension AuthPermission {
  fileprivate init(decoding bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
    self.init(.read, key: Bytes())
    var reader = ProtoFields(bytes[...])
    while let (field, value) = try reader.readField() {
      switch field {
      case 1:
        guard let kind = Kind(rawValue: UInt8(clamping: value.number)) else {
          throw .malformed(offset: 0, "an unknown kind of permission")
        }
        self.kind = kind
      case 2: key = value.bytes
      case 3: rangeEnd = value.bytes
      default: break
      }
    }
  }
}

extension Alarm {
  /// nil for a kind that does not exist here.
  init?(decoding bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
    var (memberID, kind): (UInt64, Kind?) = (0, nil)
    var reader = ProtoFields(bytes[...])
    while let (field, value) = try reader.readField() {
      if field == 1 { memberID = value.number }
      if field == 2 { kind = Kind(rawValue: UInt8(clamping: value.number)) }
    }
    guard let kind else { return nil }
    self.init(memberID: memberID, kind: kind)
  }

  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.writeField(1, memberID)
    writer.writeField(2, UInt64(kind.rawValue))
    return writer.bytes
  }
}
