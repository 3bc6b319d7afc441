import Glibc
import SystemCalls

/// This process as a holder of a lock, or as a registered service.
package func processName() -> String { "\(machineName())-\(getpid())" }
