import AdapterCore
import DeliveryCore
import EngineAPI

/// Puts the errors of an engine that still works into words, for `doctor` and the log.
struct EngineTroubles {
  typealias Notice = JanitorCensus.Notice

  let address: EngineAddress
  let ledger: EngineLedger

  var lackOfRoom: Notice {
    Notice(
      "fault", "\(address): nothing is removed, because podman needs a little free space for a removal",
      remedy: "free 1 MiB on its disk; Leasehold then goes on")
  }

  func unmeasured(_ reason: String) -> Notice {
    Notice(
      "note", "\(address): the sizes of its containers or volumes are not known, because \(reason)",
      remedy: "images are removed as usual; if one container is broken, remove it with `docker rm` or `podman rm`")
  }

  func unreadLog(_ failure: EngineFailure) -> Notice {
    Notice(
      "note", "\(address): podman's log of events cannot be read, because \(failure.description)",
      remedy:
        "images are removed as usual, but a pull in the half second before a removal is lost; try `podman events --stream=false --since 5s`"
    )
  }

  /// One for all failed removals, and one for all images that the engine cannot describe.
  func faults(_ removals: FailedRemovals) -> [Notice] {
    var faults: [Notice] = []
    let failed = removals.failures.map { (name: ledger.name(of: $0.key), failure: $0.value) }
    if let first = failed.min(by: { $0.name < $1.name }) {
      let text = "\(Self.subject(first.name, of: failed.count)) cannot be removed, because \(first.failure.reason)"
      faults.append(Notice("fault", "\(address): \(text)", remedy: "\(first.failure.remedy); Leasehold tries again"))
    }
    let unread = ledger.family.images.compactMap { id, image in
      image.readFailure.map { (name: ledger.name(of: .image(id: id)), reason: $0) }
    }
    if let first = unread.min(by: { $0.name < $1.name }) {
      let text = "\(Self.subject(first.name, of: unread.count)) cannot be inspected, because \(first.reason)"
      faults.append(
        Notice("fault", "\(address): \(text)", remedy: "such an image is kept: remove it, or pull it again"))
    }
    return faults
  }

  private static func subject(_ name: String, of count: Int) -> String {
    count == 1 ? name : "\(name) and \(count - 1) more"
  }
}
