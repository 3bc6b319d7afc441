import FolderCleaner
import Glibc

/// The signal handlers stop the cleaning through it.
package let cleaningProgress = CleaningProgress()

package enum CleaningSignals {
  /// The signals that stop the cleaning. Under `nohup`, a logout does not.
  static let stopping: [Int32] = {
    var action = sigaction()
    sigaction(SIGHUP, nil, &action)
    return [SIGINT, SIGTERM] + (action.__sigaction_handler.sa_handler == nil ? [SIGHUP] : [])
  }()

  /// From now on, a signal stops the cleaning. The entry that is being deleted goes whole.
  package static func handle() {
    for number in stopping { signal(number) { _ in cleaningProgress.stop() } }
  }
}
