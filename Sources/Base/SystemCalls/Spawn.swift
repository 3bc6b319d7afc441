import Glibc

/// Starts a program with default signal handling, as a shell does.
/// - Parameters:
///   - path: searched in PATH if it contains no slash.
///   - environment: `NAME=value`; nil for this process's own.
///   - descriptors: open files for the child in addition to standard input, output and error. The keys are the
///     child's descriptors, the values this process's.
///   - group: the process group that the child joins, 0 for a new one; nil for this process's own.
package func spawn(
  _ path: String, _ arguments: [String], environment: [String]?, descriptors: [Int32: Int32], group: pid_t?
) throws(SystemError) -> pid_t {
  var actions = posix_spawn_file_actions_t()
  var attributes = posix_spawnattr_t()
  posix_spawn_file_actions_init(&actions)
  posix_spawnattr_init(&attributes)
  defer {
    posix_spawn_file_actions_destroy(&actions)
    posix_spawnattr_destroy(&attributes)
  }
  for (number, own) in descriptors.sorted(by: <) { posix_spawn_file_actions_adddup2(&actions, own, number) }
  var all = sigset_t()
  var none = sigset_t()
  sigfillset(&all)
  sigemptyset(&none)
  posix_spawnattr_setsigdefault(&attributes, &all)
  posix_spawnattr_setsigmask(&attributes, &none)
  var flags = POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK
  if let group {
    flags |= POSIX_SPAWN_SETPGROUP
    posix_spawnattr_setpgroup(&attributes, group)
  }
  posix_spawnattr_setflags(&attributes, Int16(flags))
  var started: pid_t = 0
  let code = withCStrings(arguments) { arguments in
    guard let environment else { return posix_spawnp(&started, path, &actions, &attributes, arguments, environ) }
    return withCStrings(environment) { posix_spawnp(&started, path, &actions, &attributes, arguments, $0) }
  }
  guard code == 0 else { throw SystemError(code) }
  return started
}

/// Passes the texts as a list that ends with a null pointer.
package func withCStrings<Result>(_ texts: [String], _ body: ([UnsafeMutablePointer<CChar>?]) -> Result) -> Result {
  let copies: [UnsafeMutablePointer<CChar>?] = texts.map { strdup($0) }
  defer { for copy in copies { free(copy) } }
  return body(copies + [nil])
}
