import AdapterCore
import Primitives
import Synchronization

/// Does the jobs of a `BucketSweep` in the background, and keeps their results until they are fetched.
final class BucketJobs: Sendable {
  enum Result: Sendable {
    case looked(Int, ObjectLook)
    case deleted(Int, [Bytes: ObjectDeletion.Outcome])
    /// `other` is an object below the prefix if none of the `count` was found.
    case proved(Int, found: Bytes?, count: Int, other: Bytes?)
    case failed(Int, reason: String)
  }

  private let client: BucketClient
  private let clearance: LogClearance?
  private let results = Mutex<[Result]>([])

  init(_ client: BucketClient, clearance: LogClearance?) { (self.client, self.clearance) = (client, clearance) }

  func start(_ job: BucketSweep.Job) {
    Task {
      let result = await result(of: job)
      results.withLock { $0.append(result) }
    }
  }

  func takeResults() -> [Result] {
    results.withLock { results in
      defer { results = [] }
      return results
    }
  }

  private func result(of job: BucketSweep.Job) async -> Result {
    do {
      switch job.work {
      case .look(let keys):
        var look = try await client.survey(keys)
        look.living = try await clearance?.living(among: keys) ?? []
        return .looked(job.id, look)
      case .delete(let objects): return .deleted(job.id, try await client.delete(objects))
      case .prove(let keys):
        if let key = try await client.survey(keys).found.keys.min() {
          return .proved(job.id, found: key, count: keys.count, other: nil)
        }
        return .proved(job.id, found: nil, count: keys.count, other: try await client.page().objects.first?.key)
      }
    } catch {
      return .failed(job.id, reason: "\(error)")
    }
  }
}
