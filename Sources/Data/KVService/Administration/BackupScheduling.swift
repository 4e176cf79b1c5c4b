package import KVAdminModel
package import KVRequests

/// Controls the cluster's scheduled backups.
///
/// Any node serves these calls. Each returns the status after the call.
package protocol BackupScheduling: Sendable {
    func status() async -> BackupScheduleStatus

    /// Checks that every running node can use the destination, and then stores the schedule; nil turns it off.
    /// - Throws: `badRequest` for an invalid schedule, `conflict` for a destination that cannot be used, or for a
    ///   schedule without a key after an encrypted one.
    func setSchedule(
        _ schedule: BackupSchedule?,
        mayDropEncryption: Bool
    ) async throws(ServiceError) -> BackupScheduleStatus

    /// Asks for a backup ahead of the schedule; a full backup uploads every table again.
    /// - Throws: `conflict` if the schedule is off.
    func requestBackup(isFull: Bool) async throws(ServiceError) -> BackupScheduleStatus
}
