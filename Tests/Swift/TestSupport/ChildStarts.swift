import Synchronization

private let starting = Mutex(())

/// Wrap each `Pipe()` and each `Process.run()` in this. Foundation lists the descriptors to close before it starts a
/// child, so the child inherits those that another thread opens in between. The owner of such a pipe then waits for the
/// end of the wrong child.
package func whileNoChildStarts<Value>(_ body: () throws -> Value) rethrows -> Value {
  var value: Value?
  try starting.withLock { _ in value = try body() }
  return value!
}
