import CacheSidecar
import LeaseholdSettings
import SidecarCore
import Synchronization

/// Describes a sidecar on an external cluster for systemd's status line: which caches it serves, and whether the cluster
/// answers.
package final class SidecarStatus: Sendable {
  private struct State {
    var isAsking = false
    /// Why the cluster does not answer.
    var problem: String?
  }

  private let store: any SidecarStore
  private let layout: StoreLayout
  private let reporter: ServiceReporter
  private let state = Mutex(State())

  package init(_ store: any SidecarStore, _ layout: StoreLayout, _ reporter: ServiceReporter) {
    self.store = store
    self.layout = layout
    self.reporter = reporter
  }

  package func report(_ plan: SidecarPlan) {
    reporter.follow { [self] in
      // The answer is for the next look, because the cluster may take long.
      ask()
      let problem = state.withLock { $0.problem }
      return problem.map { .waiting("the cluster does not answer: \($0)") } ?? .serving("serves \(plan.summary)")
    }
  }

  private func ask() {
    let isFirst = state.withLock { state in
      defer { state.isAsking = true }
      return !state.isAsking
    }
    guard isFirst else { return }
    Task {
      var problem: String?
      do throws(SidecarStoreError) { _ = try await store.get([layout.format]) } catch { problem = "\(error)" }
      let hasChanged = state.withLock { state in
        defer { state = State(problem: problem) }
        return (state.problem == nil) != (problem == nil)
      }
      if hasChanged { reporter.look() }
    }
  }
}
