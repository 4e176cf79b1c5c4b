import KVAdminModel
import KVBackup

/// The director's knowledge of the backups.
///
/// Every node keeps a recent copy, from which the next director resumes.
package struct DirectorReport: Document, Equatable {
    enum Activity: String, Codable, CodingKeyRepresentable, Sendable {
        case log, backup, audit, retention, scrub
    }

    let owner: Owner
    var term: UInt64 = 0
    var timeline = Timeline()
    /// Whether the timeline comes from the destination, rather than being empty for lack of knowledge.
    var isAudited = false
    var storedBytes: UInt64 = 0
    var problems: [String] = []
    /// The records of backups that vanished from the destination before they expired.
    var lostRecords: [ArchiveName] = []
    var running: BackupScheduleStatus.Progress?
    var failures: [Activity: BackupScheduleStatus.Failure] = [:]
    /// The name of the last object that the scrubber has read.
    var scrubbed: String?
    /// Why the backups have stopped for good: the destination has the log of another cluster with the same id.
    var conflict: String?

    init(owner: Owner) { self.owner = owner }

    var lastError: BackupScheduleStatus.Failure? {
        failures.values.max { ($0.resolved ? 0 : 1, $0.time, $0.message) < ($1.resolved ? 0 : 1, $1.time, $1.message) }
    }

    /// Why an activity is failing; nil if it is not.
    func failure(of activity: Activity) -> String? { failures[activity].flatMap { $0.resolved ? nil : $0.message } }
}
