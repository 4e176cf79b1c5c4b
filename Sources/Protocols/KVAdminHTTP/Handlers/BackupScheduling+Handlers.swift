import KVAdminModel
import KVHTTP
package import KVService

extension BackupScheduling {
    /// The handlers of the operations on scheduled backups.
    package var scheduleHandlers: [AdminHandler] {
        [
            AdminHandler(\.backups.status) { _ in await status() },
            AdminHandler(\.backups.request) { try await requestBackup(isFull: $0.query.flag("full")) },
            // An error in the body is reported before an unknown parameter.
            AdminHandler(\.backups.schedule, checksQuery: true) { call in
                let schedule = try BackupSchedule(body: await call.readOptionalBytes())
                try call.query.check(["unencrypted"])
                let status = try await setSchedule(schedule, mayDropEncryption: call.query.flag("unencrypted"))
                // The request's own text is not logged, because a mistyped destination may contain a password.
                call.note(subject: status.schedule?.destination ?? "")
                return status
            },
            AdminHandler(\.backups.unschedule) { _ in try await setSchedule(nil, mayDropEncryption: false) },
        ]
    }
}

extension BackupSchedule {
    /// Reads a request's body; a field that is null or absent has its default.
    fileprivate init(body: [UInt8]) throws(HTTPFailure) {
        guard let fields = try RequestFields(body: body) else { throw .badRequest("the body must be a JSON object") }
        func text(_ name: String) throws(HTTPFailure) -> String? {
            do { return fields.isNull(name) ? nil : try fields.numberText(name) } catch {
                throw .badRequest("'\(name)' must be a string or a number")
            }
        }
        func number(_ name: String) throws(HTTPFailure) -> UInt64? {
            guard let text = try text(name) else { return nil }
            guard let number = UInt64(text) else {
                throw .badRequest("'\(name)' is '\(text)'; expected a whole number")
            }
            return number
        }
        guard let destination = try text("destination") else {
            throw .badRequest("'destination' is missing; expected a folder or s3://BUCKET/PREFIX")
        }
        self.init(destination: destination)
        (endpoint, region, addressing) = (try text("endpoint"), try text("region"), try text("addressing"))
        (credentialsFile, profile) = (try text("credentialsFile"), try text("profile"))
        (caFile, keyFile) = (try text("caFile"), try text("keyFile"))
        intervalSeconds = try number("intervalSeconds") ?? intervalSeconds
        retentionSeconds = try number("retentionSeconds") ?? retentionSeconds
        bytesPerSecond = try number("bytesPerSecond") ?? bytesPerSecond
        alarmAfterSeconds = try number("alarmAfterSeconds") ?? alarmAfterSeconds
        try fields.refuseFields(unknownTo: self)
    }
}
