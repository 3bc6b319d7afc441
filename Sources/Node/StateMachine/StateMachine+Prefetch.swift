import Keyspace
import Leases
import Primitives

extension StateMachine {
  /// Loads the memory that the next puts will need into the processor's cache, for many keys at once. Changes nothing.
  /// - Returns: the place of the first command that is left for the next call.
  func prefetchKeys(of commands: [Command], from start: Int) -> Int {
    withUnsafeTemporaryAllocation(of: UnsafeRawBufferPointer.self, capacity: Keyspace.maxPrefetchedKeys) { memory in
      var keys = KeyPointers(memory: memory)
      var place = start
      while place < commands.count, keys.haveRoom(for: commands[place]) {
        keys.add(commands[place])
        place += 1
      }
      // A single put gains nothing.
      if keys.count > 1 { keyspace.prefetch(UnsafeBufferPointer(rebasing: memory[..<keys.count])) }
      return place
    }
  }

  /// Does the same for the first lease that each of the next commands names.
  func prefetchLeases(of commands: [Command], from start: Int) -> Int {
    leases.prefetch(start..<commands.count) { place in
      switch commands[place] {
      case .leaseGrant(let id, _), .leaseRevoke(let id): id
      case .grantAndTransact(let grants, _, _): grants.first?.id ?? 0
      default: 0
      }
    }
  }
}

/// The keys of puts, valid as long as the commands. The functions are inlined, because a command that is passed on has its
/// references counted, and that waits for the memory of its key and its value.
private struct KeyPointers {
  let memory: UnsafeMutableBufferPointer<UnsafeRawBufferPointer>
  var count = 0

  /// The first command always has room, so that there is progress. A large one adds only its first keys.
  @inline(__always)
  func haveRoom(for command: Command) -> Bool {
    switch command {
    case .put: count < memory.count
    case .transaction(let request), .grantAndTransact(_, let request, _):
      count == 0 || count + request.success.count <= memory.count
    default: true
    }
  }

  @inline(__always)
  mutating func add(_ command: Command) {
    switch command {
    case .put(let put): add(put.key)
    case .transaction(let request), .grantAndTransact(_, let request, _):
      for operation in request.success {
        if case .put(let put) = operation { add(put.key) }
      }
    default: break
    }
  }

  @inline(__always)
  private mutating func add(_ key: Bytes) {
    guard count < memory.count else { return }
    memory.initializeElement(at: count, to: key.array.withUnsafeBytes { $0 })
    count += 1
  }
}
