import FoundationEssentials

extension KVClient {
    private static let schedulePath = "/admin/v1/backups/schedule"
    /// How long to wait for a node to accept a schedule.
    ///
    /// The nodes first test the destination, which can take two waits of up to 20 seconds each.
    private static let probeLimit = Duration.seconds(60)

    /// Reads the state of the scheduled backups.
    /// - Throws: `ClientError`.
    public func backupStatus() async throws(ClientError) -> BackupScheduleStatus {
        try Self.status(in: try await order("GET", "/admin/v1/backups", nil).answer)
    }

    /// Sets the schedule on which the cluster backs itself up, replacing any earlier schedule.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if a node cannot use the destination.
    public func scheduleBackups(_ schedule: BackupSchedule) async throws(ClientError) -> BackupScheduleStatus {
        let fields: [String: String?] = [
            "destination": schedule.destination, "endpoint": schedule.endpoint, "region": schedule.region,
            "addressing": schedule.addressing, "caFile": schedule.caFile, "credentialsFile": schedule.credentialsFile,
            "profile": schedule.profile, "keyFile": schedule.keyFile,
            "intervalSeconds": "\(schedule.intervalSeconds)", "retentionSeconds": "\(schedule.retentionSeconds)",
            "bytesPerSecond": "\(schedule.bytesPerSecond)", "alarmAfterSeconds": "\(schedule.alarmAfterSeconds)",
        ]
        let body = fields.compactMapValues { $0 }
        return try Self.status(in: try await order("PUT", Self.schedulePath, body, waiting: Self.probeLimit).answer)
    }

    /// Turns the scheduled backups off, and leaves everything at the destination.
    /// - Throws: `ClientError`.
    public func unscheduleBackups() async throws(ClientError) -> BackupScheduleStatus {
        try Self.status(in: try await order("DELETE", Self.schedulePath, nil).answer)
    }

    /// Asks for a backup ahead of the schedule; `backupRequested` is set until it is complete.
    ///
    /// A full backup uploads every table again.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if the schedule is off.
    public func requestBackup(full: Bool = false) async throws(ClientError) -> BackupScheduleStatus {
        try Self.status(in: try await order("POST", "/admin/v1/backups?full=\(full)", nil).answer)
    }

    private static func status(in answer: [UInt8]) throws(ClientError) -> BackupScheduleStatus {
        do { return try JSONDecoder().decode(BackupScheduleStatus.self, from: Data(answer)) } catch {
            throw .protocolViolation("cannot parse the node's status of the backups: \(error)")
        }
    }
}
