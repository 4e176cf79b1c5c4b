import Glibc
import KVBase
import KVConfiguration
import KVJSON
import KVTelemetry
import Logging

/// Writes log lines to standard error, as text or as one JSON object per line.
struct StandardErrorLogHandler: LogHandler {
    let label: String
    let format: LogFormat
    /// This logger's own level if it has one, or else the process's current level.
    var logLevel: Logger.Level {
        get { ownLevel ?? LogLevelControl.shared.level }
        set { ownLevel = newValue }
    }
    private var ownLevel: Logger.Level?
    var metadata: Logger.Metadata = [:]
    var metadataProvider: Logger.MetadataProvider?

    init(label: String, format: LogFormat) {
        self.label = label
        self.format = format
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        var all = metadata
        if let provided = metadataProvider?.get() { all.merge(provided) { $1 } }
        if let own = event.metadata { all.merge(own) { $1 } }
        let fields = all.ordered { $0.key < $1.key }.map { ($0.key, $0.value.description) }
        // Messages and fields quote clients, who must not control the reader's terminal or forge a line.
        StandardError.write(EscapedText.line(format == .text ? text(event, fields) : json(event, fields)) + "\n")
    }

    private func text(_ event: LogEvent, _ fields: [(String, String)]) -> String {
        let level = event.level.rawValue
        var line =
            "\(timestamp()) \(level)\(String(repeating: " ", count: max(0, 8 - level.utf8.count))) \(event.message)"
        for (name, value) in fields {
            let isPlain = !value.isEmpty && value.utf8.allSatisfy { $0 > 32 && $0 != UInt8(ascii: "\"") && $0 < 127 }
            line += isPlain ? " \(name)=\(value)" : " \(name)=\(EscapedText.quoted(value))"
        }
        return line
    }

    private func json(_ event: LogEvent, _ fields: [(String, String)]) -> String {
        var json = JSONText(escapesDelete: false)
        json.object {
            $0.field("time", timestamp())
            $0.field("level", event.level.rawValue)
            $0.field("label", label)
            $0.field("message", event.message.description)
            guard !fields.isEmpty else { return }
            $0.key("fields")
            $0.object { for (name, value) in fields { $0.field(name, value) } }
        }
        return json.text
    }
}

/// The time in UTC, to the millisecond, as RFC 3339 writes it.
private func timestamp() -> String {
    var now = timespec()
    clock_gettime(CLOCK_REALTIME, &now)
    var parts = tm()
    gmtime_r(&now.tv_sec, &parts)
    let date = "\(parts.tm_year + 1900)-\(padded(parts.tm_mon + 1, 2))-\(padded(parts.tm_mday, 2))"
    let time = "\(padded(parts.tm_hour, 2)):\(padded(parts.tm_min, 2)):\(padded(parts.tm_sec, 2))"
    return "\(date)T\(time).\(padded(Int32(now.tv_nsec / 1_000_000), 3))Z"
}

private func padded(_ number: Int32, _ width: Int) -> String {
    let digits = String(number)
    return String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
}
