import KVBase
import KVRequests

// Helpers for the protocol servers' tests of the change stream.
extension FakeService {
    /// Returns the change stream position after `revision`, as text.
    package static func position(_ revision: UInt64) -> String {
        ChangePosition(cluster: ClusterID(high: 1, low: 2), revisions: [revision]).text
    }

    /// Adds a `set` with this value to the history.
    package func tell(set key: [UInt8], to value: [UInt8]) {
        tell(ChangeEvent(shard: ShardID(0), revision: 0, key: key, kind: .set, type: .string, time: 7, value: value))
    }

    /// Waits until `count` queries are waiting, or the test times out.
    package func untilWaitingQueryCount(is count: Int) async throws {
        while waitingQueryCount != count { try await Task.sleep(for: .milliseconds(2)) }
    }
}
