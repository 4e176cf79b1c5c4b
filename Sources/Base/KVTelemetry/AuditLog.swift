package import Logging
import Synchronization

extension Logger {
    /// Writes an audit line for an administrator's action or attempted action.
    ///
    /// It ignores the log level, so that changing the level cannot hide the line.
    package func audit(_ metadata: Logger.Metadata) {
        var own = self
        own.logLevel = .notice
        own.notice("audit", metadata: metadata)
        AuditTrail.observer.withLock { $0 }?(metadata.mapValues(\.description))
    }
}

/// Passes this process's audit lines to the console's list of events.
package enum AuditTrail {
    package typealias Observer = @Sendable ([String: String]) -> Void

    fileprivate static let observer = Mutex<Observer?>(nil)

    /// Calls `new` with the fields of each further audit line, on the thread that writes the line.
    package static func observe(_ new: @escaping Observer) { observer.withLock { $0 = new } }
}
