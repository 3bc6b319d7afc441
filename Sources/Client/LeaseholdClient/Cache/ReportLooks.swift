import LeaseholdClientCore
import Primitives

/// Looks at the blobs of a round of reports, and goes on without a look that hangs.
struct ReportLooks {
  enum Finding: Equatable {
    case present(size: Int)
    case absent
    /// The store has thrown an error, or has not answered in time. `StoreCalls` logs that.
    case unknown
  }

  private static let looksAtOnce = 16

  let context: CacheContext

  /// Returns the round with its sizes, without the uses of absent blobs, and with only those deletions that the store confirms.
  func completed(_ round: CacheState.Round) async -> CacheState.Round {
    let findings = await look(at: Set(round.reports.filter(\.needsLook).map(\.key) + round.deletions))
    var round = round
    round.deletions.removeAll { findings[$0] != .absent }
    round.reports = round.reports.compactMap { report in
      guard report.needsLook else { return report }
      switch findings[report.key] ?? .unknown {
      case .present(let size):
        var sized = report
        sized.size = size
        return sized
      case .absent: return nil
      // A use counts all the same. The late answer or the next listing gives the size.
      case .unknown: return report.use == nil ? nil : report
      }
    }
    return round
  }

  private func look(at keys: Set<Bytes>) async -> [Bytes: Finding] {
    var findings: [Bytes: Finding] = [:]
    for part in Array(keys).parts(of: Self.looksAtOnce) where !Task.isCancelled {
      let allowed = context.state.change { part.filter($0.mayLook) }
      let looks = allowed.map { (key: $0, call: context.store.look(at: $0)) }
      await cancelling(after: .seconds(StoreCalls.reportWaitSeconds)) {
        for look in looks { await look.call.wait { $0 != nil } }
      }
      for (key, call) in looks {
        switch call.change({ $0 }) {
        case .success(let blob?): findings[key] = .present(size: blob.size)
        case .success(nil): findings[key] = .absent
        case .failure: findings[key] = .unknown
        // The last round at a shutdown must be free to look again.
        case nil where Task.isCancelled: break
        case nil: followLateLook(call, at: key)
        }
      }
    }
    return findings
  }

  private func followLateLook(_ call: StoreCalls.Call<StoredBlob?>, at key: Bytes) {
    context.state.change { $0.beginLateLook(at: key) }
    Task {
      let result = await call.next { $0 }
      let size: Int? = if case .success(let blob?)? = result { blob.size } else { nil }
      context.state.change { $0.endLateLook(at: key, size: size) }
    }
  }
}
