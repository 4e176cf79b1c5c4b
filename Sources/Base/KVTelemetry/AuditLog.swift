package import Logging

extension Logger {
    /// Logs an administrator's action or attempt at any log level, so that changing the level cannot hide it.
    package func audit(_ metadata: Logger.Metadata) {
        var own = self
        own.logLevel = .notice
        own.notice("audit", metadata: metadata)
    }
}
