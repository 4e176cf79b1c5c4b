package import Logging
import Synchronization

/// The process's log level, which can change at run time and is read for every line; thread-safe.
package final class LogLevelControl: Sendable {
    package static let shared = LogLevelControl()

    private let index = Atomic<Int>(2)

    /// Creates a control whose initial log level is `info`.
    package init() {}

    package var level: Logger.Level {
        get { Logger.Level.allCases[index.load(ordering: .relaxed)] }
        set { index.store(Logger.Level.allCases.firstIndex(of: newValue) ?? 2, ordering: .relaxed) }
    }
}
