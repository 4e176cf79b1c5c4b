import KVClient

/// Prints the status of scheduled backups.
struct ScheduleText {
    /// The status, which always includes both ends of the restorable span, even as null, because scripts poll them.
    private struct Payload: Encodable {
        private enum CodingKeys: CodingKey {
            case restorableFrom, restorableUntil
        }

        let status: BackupScheduleStatus

        func encode(to encoder: any Encoder) throws {
            try status.encode(to: encoder)
            var container = encoder.container(keyedBy: CodingKeys.self)
            try container.encode(status.restorableFrom, forKey: .restorableFrom)
            try container.encode(status.restorableUntil, forKey: .restorableUntil)
        }
    }

    private static let backupsShown = 5

    private let status: BackupScheduleStatus

    init(_ status: BackupScheduleStatus) { self.status = status }

    func show() throws { try present(Payload(status: status), text: text) }

    var text: String {
        guard let schedule = status.schedule else {
            return "scheduled backups are off; 'kvctl snapshot schedule DESTINATION' turns them on\n"
        }
        let rate = schedule.bytesPerSecond == 0 ? "" : ", up to \(sizeText(schedule.bytesPerSecond))/s per node"
        let place = schedule.destination + (schedule.endpoint.map { " at \($0)" } ?? "")
        var rows = [
            ("state", status.state + (status.alarm.map { ": \($0)" } ?? "")),
            ("destination", place + (schedule.keyFile.map { ", encrypted with \($0)" } ?? ", not encrypted")),
            ("schedule", "every \(span(schedule.intervalSeconds)), kept for \(span(schedule.retentionSeconds))\(rate)"),
            (
                "restorable",
                status.spans.last.map { "\($0.from) to \($0.until) (\(status.lagSeconds)s ago)" } ?? "nothing yet"
            ),
        ]
        rows += status.spans.dropLast().reversed().map { ("also", "\($0.from) to \($0.until)") }
        rows += status.gaps.reversed().map { ("gap", "\($0.from) to \($0.until ?? "the next backup"): \($0.reason)") }
        rows += status.problems.map { ("damage", $0) }
        if let running = status.running {
            rows.append(
                ("running", "\(running.reason), \(sizeText(running.doneBytes)) of \(sizeText(running.totalBytes))")
            )
        } else if status.backupRequested {
            rows.append(("running", "a requested backup is about to start"))
        }
        if let error = status.lastError {
            rows.append(("last error", "\(error.time)\(error.resolved ? " (resolved)" : ""): \(error.message)"))
        }
        rows.append(("stored", sizeText(status.storedBytes)))
        rows.append(("director", status.director.map { "node \($0)" } ?? "none has answered yet"))
        let head = rows.map { $0 + String(repeating: " ", count: 13 - $0.count) + $1 + "\n" }.joined()
        guard !status.backups.isEmpty else { return head }
        return head + "\n" + backupTable(status.backups.suffix(Self.backupsShown))
    }

    /// A duration as the options take it.
    private func span(_ seconds: UInt64) -> String {
        let units: [(seconds: UInt64, name: String)] = [(86_400, "d"), (3_600, "h"), (60, "m")]
        return units.first { seconds % $0.seconds == 0 }.map { "\(seconds / $0.seconds)\($0.name)" } ?? "\(seconds)s"
    }
}
