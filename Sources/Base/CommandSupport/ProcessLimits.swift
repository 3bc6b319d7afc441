import Glibc

/// Refuses to begin under limits at which the process would crash or hang later.
package enum ProcessLimits {
  private static let minDataMiB = 256
  /// With less, no command gets its first threads.
  private static let minStartDataMiB = 64
  /// With less, that is a matter of chance.
  private static let minStartAddressSpaceMiB = 256

  /// Ends the process with a message. It must run before the first thread starts.
  package static func exitUnlessThreadsCanStart() {
    let needs = [("-d", RLIMIT_DATA, minStartDataMiB), ("-v", RLIMIT_AS, minStartAddressSpaceMiB)]
    for (flag, resource, neededMiB) in needs where limit(resource).rlim_cur >> 20 < neededMiB {
      Console.complain(
        "Error: `ulimit \(flag)` allows less than the \(neededMiB) MiB that every command needs: raise that limit")
      exit(CommandFailure.Code.failed.rawValue)
    }
  }

  /// Each thread reserves its stack and a heap, and uses little of either.
  package static func require(addressSpaceMiB needed: Int) throws(CommandFailure) {
    // The limit of data counts only what can be written.
    for (flag, resource, neededMiB) in [("-v", RLIMIT_AS, needed), ("-d", RLIMIT_DATA, minDataMiB)] {
      let allowedMiB = limit(resource).rlim_cur >> 20
      guard allowedMiB < neededMiB else { continue }
      throw CommandFailure(
        "`ulimit \(flag)` allows \(allowedMiB) MiB of address space, and this command reserves \(neededMiB) MiB, of which it "
          + "uses little: raise that limit, or limit the real memory with a cgroup (MemoryMax=)")
    }
  }

  /// With `raises`, the soft limit rises to the hard one if it is too low. Children would inherit that.
  package static func require(openFiles needed: Int, raises: Bool = false) throws(CommandFailure) {
    var files = limit(RLIMIT_NOFILE)
    if raises, files.rlim_cur < needed {
      files.rlim_cur = files.rlim_max
      setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files)
    }
    let allowed = limit(RLIMIT_NOFILE).rlim_cur
    guard allowed < needed else { return }
    throw CommandFailure(
      "`ulimit -n` allows \(allowed) open files, and this command needs \(needed): raise that limit (LimitNOFILE= in a unit)"
    )
  }

  private static func limit(_ resource: __rlimit_resource) -> rlimit {
    var limit = rlimit(rlim_cur: .max, rlim_max: .max)
    getrlimit(__rlimit_resource_t(resource.rawValue), &limit)
    return limit
  }
}
