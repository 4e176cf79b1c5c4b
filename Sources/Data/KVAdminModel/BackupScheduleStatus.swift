/// The state of a cluster's scheduled backups.
///
/// Times are in UTC, in the form of RFC 3339 with milliseconds.
public struct BackupScheduleStatus: Sendable, Equatable, Codable {
    /// A period in which every time can be restored, including both ends.
    public struct Span: Sendable, Equatable, Codable {
        /// The earliest time.
        public var from: String
        /// The latest time.
        public var until: String

        package init(from: String, until: String) { (self.from, self.until) = (from, until) }
    }

    /// A period that cannot be restored.
    public struct Gap: Sendable, Equatable, Codable {
        /// The last restorable time before the gap.
        public var from: String
        /// The first restorable time after the gap; nil until a new backup is complete.
        public var until: String?
        /// Why the log is missing.
        public var reason: String

        package init(from: String, until: String?, reason: String) {
            (self.from, self.until, self.reason) = (from, until, reason)
        }
    }

    /// A backup at the destination.
    public struct Backup: Sendable, Equatable, Codable {
        /// When the backup began.
        public var time: String
        /// The size of all its files.
        public var bytes: UInt64
        /// The size of the files that it does not share with the backup before it.
        public var uploadedBytes: UInt64
        /// Why the backup was made.
        public var reason: String
        /// Why the backup cannot be restored; nil if no damage is known.
        public var problem: String?

        package init(time: String, bytes: UInt64, uploadedBytes: UInt64, reason: String, problem: String?) {
            (self.time, self.bytes, self.uploadedBytes) = (time, bytes, uploadedBytes)
            (self.reason, self.problem) = (reason, problem)
        }
    }

    /// A backup that is being written.
    public struct Progress: Sendable, Equatable, Codable {
        /// Why the backup is made.
        public var reason: String
        /// The size of the files that are stored.
        public var doneBytes: UInt64 = 0
        /// The size of all files; 0 until the nodes have taken their snapshots.
        public var totalBytes: UInt64 = 0

        package init(reason: String) { self.reason = reason }
    }

    /// A failed step, which the cluster repeats automatically.
    public struct Failure: Sendable, Equatable, Codable {
        /// When the step last failed.
        public var time: String
        /// The cause, and the remedy.
        public var message: String
        /// Whether the step has succeeded since.
        public var resolved = false

        package init(time: String, message: String) { (self.time, self.message) = (time, message) }
    }

    /// The start of a standby node's alarm `backup_behind`, if the node cannot use the destination.
    package static let unfitStandbyText =
        "the backups would stop after a switch of sites, because this standby node cannot use the destination"

    /// `off`; `starting` until a backup is known; `behind` while the alarm is raised; otherwise `ok`.
    public var state = "off"
    /// Nil if the schedule is off.
    public var schedule: BackupSchedule?
    /// The start of the newest span; nil if nothing can be restored.
    public var restorableFrom: String?
    /// The end of the newest span; nil if nothing can be restored.
    public var restorableUntil: String?
    /// The age of `restorableUntil`, or the time since the schedule was set if that is shorter.
    public var lagSeconds: UInt64 = 0
    /// The text of the alarm `backup_behind`, if it is raised.
    public var alarm: String?
    /// The node that directs the backups; nil if it does not answer, in which case the other fields may be stale.
    public var director: String?
    /// All restorable periods, oldest first.
    public var spans: [Span] = []
    /// The periods between and after the spans.
    public var gaps: [Gap] = []
    /// The newest 20 backups, oldest first.
    public var backups: [Backup] = []
    /// The backup that is being written, if any.
    public var running: Progress?
    /// Whether a backup that an operator asked for is still to be completed.
    public var backupRequested = false
    /// The size of everything at the destination, as of the last audit.
    public var storedBytes: UInt64 = 0
    /// The missing or damaged objects that the last audit found.
    public var problems: [String] = []
    /// The newest failure; an unresolved one takes precedence.
    public var lastError: Failure?

    package init() {}
}
