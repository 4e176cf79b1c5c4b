extension KVClient {
    /// How long to wait for a node to accept a schedule.
    ///
    /// The nodes first test the destination, which can take two waits of up to 20 seconds each.
    private static let probeLimit = Duration.seconds(60)

    /// Reads the state of the scheduled backups.
    /// - Throws: `ClientError`.
    public func backupStatus() async throws(ClientError) -> BackupScheduleStatus {
        try await order(AdminRequest(\.backups.status), or: Self.malformedStatus)
    }

    /// Sets the schedule on which the cluster backs itself up, replacing any earlier schedule.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if a node cannot use the destination, or if the schedule lacks a
    ///   key although the last one had one.
    public func scheduleBackups(_ schedule: BackupSchedule) async throws(ClientError) -> BackupScheduleStatus {
        try await scheduleBackups(schedule, mayDropEncryption: false)
    }

    /// Sets the schedule; with `mayDropEncryption`, a schedule without a key may follow an encrypted one.
    /// - Throws: `ClientError`.
    public func scheduleBackups(
        _ schedule: BackupSchedule,
        mayDropEncryption: Bool
    ) async throws(ClientError) -> BackupScheduleStatus {
        let query: KeyValuePairs<String, Any?> = mayDropEncryption ? ["unencrypted": true] : [:]
        let request = AdminRequest(\.backups.schedule, query: query, body: schedule)
        return try await order(request, waiting: Self.probeLimit, or: Self.malformedStatus)
    }

    /// Turns the scheduled backups off, and leaves everything at the destination.
    /// - Throws: `ClientError`.
    public func unscheduleBackups() async throws(ClientError) -> BackupScheduleStatus {
        try await order(AdminRequest(\.backups.unschedule), or: Self.malformedStatus)
    }

    /// Asks for a backup ahead of the schedule; `backupRequested` is set until it is complete.
    ///
    /// A full backup uploads every table again.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if the schedule is off.
    public func requestBackup(full: Bool = false) async throws(ClientError) -> BackupScheduleStatus {
        try await order(AdminRequest(\.backups.request, query: ["full": full]), or: Self.malformedStatus)
    }

    private static func malformedStatus(_ error: any Error) -> ClientError {
        .protocolViolation("cannot parse the node's status of the backups: \(error)")
    }
}
