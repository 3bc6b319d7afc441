import CacheReplays
import Primitives
import SidecarCore

/// Reads a trace from the standard input, and prints the tables of `Tests/Benchmarks/run --only decisions`. The first
/// line has the size of each key. Each further line is a build: its time in milliseconds, and its keys.
@main struct Decisions {
  /// The cache fills during this time, or during the first third of a shorter trace.
  private static let warmUpMilliseconds = 45 * CacheTrace.day

  static func main() throws {
    func numbers(_ line: String) -> [Int] { line.utf8.split(separator: 32).compactMap { Int(Substring($0)) } }
    let sizes = numbers(readLine() ?? "").map(Int64.init)
    var builds: [CacheTrace.Build] = []
    while let line = readLine().map(numbers), let time = line.first {
      builds.append(CacheTrace.Build(at: Int64(time), keys: Array(line.dropFirst())))
    }
    let trace = CacheTrace(builds: builds, sizes: sizes)
    try printPolicies(trace)
    print("\n| trace | cache | settings compared | largest error: misses | mean size | peak size | verdict |")
    print("|---|---|---|---|---|---|---|")
    try printAdvice(trace, name: "git")
    try printAdvice(CacheTrace(seed: 1, projects: 2_000), name: "generated")
  }

  private static func printPolicies(_ trace: CacheTrace) throws {
    let from = trace.start + min(warmUpMilliseconds, (trace.end - trace.start) / 3)
    func leasehold(_ settings: String) throws -> CacheHistory {
      CacheReplay(trace, try CachePolicy(flag: "c:\(settings),silence=off")).history
    }
    let usual = try leasehold("ttl=7d")
    let meanBytes = usual.meanBytes(from: from)
    let halfPeakBytes = usual.peakBytes(from: from) / 2
    let rows = [
      ("Leasehold: `ttl=7d`", usual),
      ("Leasehold: `ttl=30d`, and half of that peak as its size limit", try leasehold("ttl=30d,size=\(halfPeakBytes)")),
      ("exact LRU", Rivals.exactLRU(trace, capacityBytes: Int64(meanBytes))),
      ("by creation time", byCreation(trace, meanBytes: meanBytes, from: from)),
      ("Belady's rule, which knows the future", Rivals.belady(trace, capacityBytes: Int64(meanBytes))),
      ("an endless disk", Rivals.exactLRU(trace, capacityBytes: .max)),
    ]
    print("| policy | misses | relative to `ttl=7d` | mean size | peak size |")
    print("|---|---|---|---|---|")
    for (name, history) in rows {
      let misses = history.misses(from: from)
      let change = percent(Double(misses) / Double(max(1, usual.misses(from: from))) - 1)
      let mean = Figures.bytes(Int64(history.meanBytes(from: from)))
      let peak = Figures.bytes(history.peakBytes(from: from))
      print("| \(name) | \(Figures.count(Int64(misses))) | \(change) | \(mean) | \(peak) |")
    }
  }

  /// With the life that gives this mean size.
  private static func byCreation(_ trace: CacheTrace, meanBytes: Double, from: Int64) -> CacheHistory {
    var lives = 0..<trace.end - trace.start + 1
    while lives.count > 60_000 {
      let middle = (lives.lowerBound + lives.upperBound) / 2
      let isTooLarge = Rivals.byCreation(trace, lifeMilliseconds: middle).meanBytes(from: from) > meanBytes
      lives = isTooLarge ? lives.lowerBound..<middle : middle..<lives.upperBound
    }
    return Rivals.byCreation(trace, lifeMilliseconds: lives.upperBound)
  }

  private static func printAdvice(_ trace: CacheTrace, name: String) throws {
    for scene in AdviceCheck.Scene.allCases {
      guard let check = try AdviceCheck(trace, scene) else {
        print("| \(name) | \(scene.rawValue) | 0 | | | | the trace is too short |")
        continue
      }
      let errors = [\AdviceCheck.Comparison.missesError, \.meanError, \.peakError].map { error in
        percent(check.comparisons.map { $0[keyPath: error] }.max { abs($0) < abs($1) } ?? 0)
      }
      let cells = [name, scene.rawValue, "\(check.comparisons.count)"] + errors + [check.advice.verdict.rawValue]
      print("| \(cells.joined(separator: " | ")) |")
    }
  }

  private static func percent(_ share: Double) -> String {
    "\(share < 0 ? "-" : "+")\(Figures.oneDecimal(abs(share) * 100)) %"
  }
}
