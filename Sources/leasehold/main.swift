import Commands

await runCommandLine()

// On Linux, libdispatch wakes every second to see whether all threads of its pool are blocked, and has no setting for that. It would
// cause most wake-ups of an idle process. Blocking work has threads of its own here, so every ten seconds is enough.
//
// The release build links libdispatch statically, and the linker sends the calls of this function here. Only that monitor has an
// interval of exactly one second without any leeway.
#if !DEBUG
  @_silgen_name("__real_dispatch_source_set_timer")
  private func setRealTimer(_ source: OpaquePointer, _ start: UInt64, _ interval: UInt64, _ leeway: UInt64)

  @_cdecl("__wrap_dispatch_source_set_timer")
  public func setTimer(_ source: OpaquePointer, _ start: UInt64, _ interval: UInt64, _ leeway: UInt64) {
    let second: UInt64 = 1_000_000_000
    setRealTimer(source, start, interval == second && leeway == 0 ? 10 * second : interval, leeway)
  }
#endif
