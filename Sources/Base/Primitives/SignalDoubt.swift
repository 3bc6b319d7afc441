/// A signal does not say who else has got it. One to a process group looks like one to each of Leasehold's own processes.
package enum SignalDoubt {
  /// A wrapped command that may have got a request to stop has this long to end. After that, it gets the signal from
  /// Leasehold, because a second signal is better than none.
  package static let patienceMilliseconds: Int64 = 2_000
}
