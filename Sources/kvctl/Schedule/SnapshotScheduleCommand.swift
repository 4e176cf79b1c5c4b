import ArgumentParser
import KVArchive
import KVClient

struct SnapshotScheduleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule",
        abstract: "Make the cluster back itself up to a folder or to S3-compatible storage.",
        discussion: """
            The nodes write incremental backups, ship the log every few seconds, and delete what has expired. They \
            write to the destination themselves, so all of them must share a folder. They also read the files that \
            the options name, and the AWS_* variables, on their own hosts. Each call replaces the whole schedule: an \
            option that you leave out returns to its default. Only --keep shortens the retention, and only \
            --unencrypted ends the encryption.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Argument(help: "Write to this folder, or to s3://BUCKET/PREFIX.") var destination: String?
    @OptionGroup(title: "Destination") var place: DestinationOptions
    @Option(help: ArgumentHelp("Make a backup this often. Default: 1d.", valueName: "duration")) var every: TimeSpan?
    @Option(help: ArgumentHelp("Keep every time restorable for this long. Default: 14d.", valueName: "duration"))
    var keep: TimeSpan?
    @Option(help: ArgumentHelp("Limit each node's upload of tables; 0 is no limit. Default: 50.", valueName: "MiB/s"))
    var rate: Double?
    @Option(
        help: ArgumentHelp("Raise an alarm if the backups fall this far behind. Default: 2m.", valueName: "duration")
    )
    var alarmAfter: TimeSpan?
    @Flag(help: "Store readable backups, even if the last ones were encrypted.") var unencrypted = false
    @Flag(help: "Stop the scheduled backups, and leave everything at the destination.") var off = false
    @Flag(help: "Make a backup now, ahead of the schedule.") var now = false
    @Flag(help: "Upload every table again; needs --now.") var full = false
    @Flag(help: "Wait until the first or the requested backup can be restored.") var wait = false

    private static let mebibytesMax = Double(1 << 20)

    func validate() throws {
        guard [destination != nil, off, now].count(where: \.self) == 1 else {
            throw ValidationError("give a destination, --now or --off; 'kvctl snapshot status' shows the schedule")
        }
        guard
            destination != nil || (place.isEmpty && (every ?? keep ?? alarmAfter) == nil && rate == nil && !unencrypted)
        else {
            throw ValidationError("the options of a schedule need its destination")
        }
        guard !unencrypted || place.keyFile == nil else {
            throw ValidationError("--unencrypted contradicts --key-file; leave one of them out")
        }
        guard now || !full else { throw ValidationError("--full needs --now") }
        guard !(off && wait) else { throw ValidationError("--off has nothing to wait for; leave out --wait") }
        guard (0...Self.mebibytesMax).contains(rate ?? 0) else {
            throw ValidationError("--rate must be between 0 and \(Int(Self.mebibytesMax)) MiB per second")
        }
    }

    func run() async throws {
        let wanted = try destination.map(schedule)
        try await global.performOverHTTP(changing: .administration) { session in
            var schedule = wanted
            if let wanted, let present = try await session.client.backupStatus().schedule {
                // Without --keep, never shorten the retention, so that a forgotten option deletes no backups.
                if keep == nil { schedule?.retentionSeconds = max(wanted.retentionSeconds, present.retentionSeconds) }
            }
            var status =
                if let schedule {
                    try await session.client.scheduleBackups(schedule, mayDropEncryption: unencrypted)
                } else if off {
                    try await session.client.unscheduleBackups()
                } else {
                    try await session.client.requestBackup(full: full)
                }
            if wait { status = try await awaitBackup(session.client, from: status) }
            try ScheduleText(status).show()
        }
    }

    private func schedule(to location: String) throws -> BackupSchedule {
        func seconds(_ span: TimeSpan?) -> UInt64? { span.map { UInt64($0.duration.components.seconds) } }
        var schedule = BackupSchedule(destination: location)
        schedule.setDestination(try place.destination(location))
        schedule.intervalSeconds = seconds(every) ?? schedule.intervalSeconds
        schedule.retentionSeconds = seconds(keep) ?? schedule.retentionSeconds
        schedule.alarmAfterSeconds = seconds(alarmAfter) ?? schedule.alarmAfterSeconds
        if let rate { schedule.bytesPerSecond = UInt64((rate * Double(1 << 20)).rounded(.up)) }
        return schedule
    }

    /// Gives up once a failure has lasted long enough to raise the alarm; the cluster goes on trying.
    private func awaitBackup(_ client: KVClient, from first: BackupScheduleStatus) async throws -> BackupScheduleStatus
    {
        var (status, failingSince) = (first, ContinuousClock.now)
        var line = ProgressLine()
        defer { line.end() }
        while let schedule = status.schedule {
            let failure = status.director == nil ? "no node directs the backups" : status.lastError?.lasting
            // An old span proves nothing while the backups are failing and behind.
            if status.restorableUntil != nil, !status.backupRequested, status.alarm == nil || failure == nil,
                status.gaps.last?.until != nil || status.gaps.isEmpty
            {
                return status
            }
            if failure == nil { failingSince = .now }
            if let failure, failingSince.duration(to: .now) > .seconds(schedule.alarmAfterSeconds) {
                throw CtlFailure(
                    .error,
                    "unavailable",
                    "the backup keeps failing, and the cluster keeps trying: \(failure)"
                )
            }
            if let running = status.running, running.totalBytes > 0 {
                line.show(share: Double(running.doneBytes) / Double(running.totalBytes), sizeText(running.doneBytes))
            }
            try await Task.sleep(for: .milliseconds(250))
            status = try await client.backupStatus()
        }
        throw CtlFailure(.error, "conflict", "the schedule was turned off before the backup was complete")
    }
}

extension BackupScheduleStatus.Failure {
    /// The message, unless the step works again.
    fileprivate var lasting: String? { resolved ? nil : message }
}
