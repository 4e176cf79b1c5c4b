package import Logging

extension Logger {
    /// Writes an audit line for an administrator's action or attempted action.
    ///
    /// It ignores the log level, so that changing the level cannot hide the line.
    package func audit(_ metadata: Logger.Metadata) {
        var own = self
        own.logLevel = .notice
        own.notice("audit", metadata: metadata)
    }
}
