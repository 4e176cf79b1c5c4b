package import Logging

extension Logger {
    /// Writes a line of what an administrator did or tried to do, whatever level is logged: who may lower that could hide behind it else.
    package func audit(_ metadata: Logger.Metadata) {
        var own = self
        own.logLevel = .notice
        own.notice("audit", metadata: metadata)
    }
}
