import LeaseholdClientCore

/// Carries out the orders that the state hands out, side by side.
struct BlobDeleter {
  let context: CacheContext

  func run() async {
    await withDiscardingTaskGroup { group in
      while let order = await context.state.next({ $0.claimOrder() }) {
        group.addTask { await carryOut(order) }
      }
    }
  }

  /// The store may be slow, so the confirmation follows the look.
  private func carryOut(_ order: DeletionOrder) async {
    let look = await context.store.look(at: order.key).next { $0 }
    guard case .success(let blob)? = look else { return finish(order, .failed) }
    do {
      guard try await context.calls.isDue(order) else { return finish(order, .stale) }
    } catch {
      context.problems.note(error)
      return finish(order, .unconfirmed)
    }
    let written = blob.map { $0.written.millisecondsSince1970 / 1_000 }
    guard context.state.change({ $0.decide(order, writtenSeconds: written) }), let blob else { return }
    let deletion = context.store.delete(order.key)
    // Uploads of the key must wait for the end of the deletion, even after a shutdown.
    Task {
      guard case .success? = await deletion.next({ $0 }) else { return finish(order, .failed) }
      finish(order, .deleted(bytes: blob.size))
    }
  }

  private func finish(_ order: DeletionOrder, _ ending: CacheState.Ending) {
    context.state.change { $0.finish(order, ending) }
  }
}
