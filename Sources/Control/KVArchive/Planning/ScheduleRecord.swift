package import KVAdminModel
package import KVObjectStore
import KVRequests

/// The schedule as group 0 stores it.
package struct ScheduleRecord: Document, Equatable {
    var schedule: BackupSchedule
    var claim: Claim
    /// When the destination was chosen, in milliseconds since 1970.
    var sinceMs: UInt64
    var request: BackupRequest?

    var intervalMs: UInt64 { schedule.intervalSeconds &* 1_000 }
    /// The number of scheduled backups that the retention spans.
    var keptCountMin: Int { Int(clamping: schedule.retentionSeconds / max(1, schedule.intervalSeconds)) }

    /// The earliest time that must be restorable.
    func horizonMs(at nowMs: UInt64) -> UInt64 { nowMs - min(nowMs, schedule.retentionSeconds &* 1_000) }
}

/// A destination, and the owner that must be found there before anything is written or deleted.
struct Claim: Codable, Equatable, Sendable {
    var destination: Destination
    var owner: Owner
}

extension BackupSchedule {
    /// The number of kept backups is limited, because every audit reads each backup's record.
    private static let backupCountMax: UInt64 = 1000
    private static let secondsMax: UInt64 = 100 * 365 * 86_400
    /// A shorter alarm delay would cause false alarms, because an idle cluster ships its log only every ten seconds.
    private static let alarmSecondsMin: UInt64 = 20
    private static let bytesPerSecondMin: UInt64 = 64 << 10

    /// The schedule in its normal form, and its destination.
    /// - Throws: `badRequest` if the schedule is invalid.
    func checked() throws(ServiceError) -> (schedule: BackupSchedule, destination: Destination) {
        if let fault { throw ServiceError(.badRequest, fault) }
        let place: Destination
        do {
            place = try Destination(
                destination,
                endpoint: endpoint,
                region: region,
                addressing: addressing.flatMap(Destination.Addressing.init),
                caFile: caFile,
                credentialsFile: credentialsFile,
                profile: profile,
                keyFile: keyFile
            )
        } catch { throw ServiceError(.badRequest, error.description) }
        // A relative path would mean something else on each node.
        let folder = place.isFolder && !destination.lowercased().hasPrefix("file:") ? destination : nil
        for case let path? in [folder, caFile, credentialsFile, keyFile] where !path.hasPrefix("/") {
            throw ServiceError(.badRequest, "'\(path)' is a relative path; give the absolute path on the nodes")
        }
        var normal = self
        normal.setDestination(place)
        return (normal, place)
    }

    private var fault: String? {
        if ![intervalSeconds, retentionSeconds, alarmAfterSeconds].allSatisfy((1...Self.secondsMax).contains) {
            "the interval, the retention and the alarm's delay must be between 1 second and 100 years"
        } else if retentionSeconds / intervalSeconds > Self.backupCountMax {
            "the schedule would keep \(retentionSeconds / intervalSeconds) backups, and the limit is"
                + " \(Self.backupCountMax): raise --every, or lower --keep. The log covers the time between backups"
        } else if alarmAfterSeconds < Self.alarmSecondsMin {
            "the alarm would be raised between two shipments of the log: raise --alarm-after to \(Self.alarmSecondsMin)s"
        } else if (1..<Self.bytesPerSecondMin).contains(bytesPerSecond) {
            "the rate must be at least \(Self.bytesPerSecondMin) bytes per second, or 0 for no limit"
        } else if let addressing, Destination.Addressing(rawValue: addressing) == nil {
            "the addressing is '\(addressing)'; expected path or virtual"
        } else {
            nil
        }
    }

    /// Replaces all fields that describe the destination.
    package mutating func setDestination(_ place: Destination) {
        (destination, endpoint, region) = (place.location, place.endpoint, place.region)
        (addressing, caFile, keyFile) = (place.addressing?.rawValue, place.caFile, place.keyFile)
        (credentialsFile, profile) = (place.credentialsFile, place.profile)
    }
}
