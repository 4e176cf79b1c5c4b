package import KVAdminModel
package import KVBase
package import KVRequests
import KVService

/// The state that a node keeps to report on its health.
///
/// Most alarms are not stored here: `Alarms.standingAlarms` derives them from the current state.
package final class HealthReports {
    package typealias Alarm = (alarm: NodeAlarm, text: String)

    /// The effect of `setHostAlarm`.
    package enum Change: Equatable {
        case raised(String)
        case cleared
        case unchanged
    }

    private struct Key: Hashable {
        let alarm: NodeAlarm
        let group: GroupID?

        var rank: (String, UInt32) { (alarm.rawValue, group?.rawValue ?? 0) }
    }

    private static let slowLinesMax = 4

    /// The node's disks, as the host last measured them.
    package var disks: [NodeStatus.Disk] = []
    package var writeStall = WriteStall()
    /// The id of the newest slow request that was logged or counted.
    package private(set) var lastSlowID: UInt64 = 0
    private var eventTexts: [Key: String] = [:]
    private var hostTexts: [NodeAlarm: String] = [:]

    /// The alarms raised by events, sorted by name and group.
    package var eventAlarms: [Alarm] {
        eventTexts.ordered { $0.key.rank < $1.key.rank }.map { ($0.key.alarm, $0.value) }
    }

    /// The alarms about the host's disk, memory, descriptors and certificates.
    package var hostAlarms: [Alarm] { NodeAlarm.allCases.compactMap { alarm in hostTexts[alarm].map { (alarm, $0) } } }

    package func raise(_ alarm: NodeAlarm, of group: GroupID? = nil, _ text: String) {
        eventTexts[Key(alarm: alarm, group: group)] = text
    }

    package func clear(_ alarm: NodeAlarm, of group: GroupID? = nil) {
        eventTexts[Key(alarm: alarm, group: group)] = nil
    }

    /// Raises or clears a host alarm.
    ///
    /// If only the text of an already raised alarm differs, the result is `.unchanged`.
    package func setHostAlarm(_ alarm: NodeAlarm, _ text: String?) -> Change {
        let wasRaised = hostTexts[alarm] != nil
        hostTexts[alarm] = text
        guard let text else { return wasRaised ? .cleared : .unchanged }
        return wasRaised ? .unchanged : .raised(text)
    }

    /// Selects the slowest new requests for logging, and counts how many were omitted.
    package func pickSlowest(of fresh: [SlowRequestRecord]) -> (picked: [SlowRequestRecord], omittedCount: UInt64) {
        guard let newest = fresh.last else { return ([], 0) }
        let count = newest.id - lastSlowID
        lastSlowID = newest.id
        let picked = Array(fresh.ordered { $0.nanoseconds > $1.nanoseconds }.prefix(Self.slowLinesMax))
        return (picked, count - min(count, UInt64(picked.count)))
    }
}
