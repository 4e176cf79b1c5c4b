package import KVAdminModel

/// One node's health and counters at one moment; rates are computed from two summaries.
package struct NodeSummary: Sendable, Equatable {
    /// Process-level statistics; the counters reset when the process restarts.
    package struct Process: Sendable, Equatable {
        package var uptimeMilliseconds: UInt64 = 0
        package var processorMicroseconds: UInt64 = 0
        package var residentBytes: UInt64 = 0
        /// The operations that this node's own clients sent, over all protocols.
        package var requests: UInt64 = 0
        /// How many of `requests` failed or have an unknown outcome.
        package var failures: UInt64 = 0
        /// A latency histogram of the non-blocking operations, with the buckets of `Distribution.latencyBounds`.
        package var latencyCounts: [UInt64] = []

        package init() {}
    }

    package struct Alarm: Sendable, Equatable {
        package var name: String
        /// The problem and its remedy.
        package var text: String

        package init(name: String, text: String) {
            self.name = name
            self.text = text
        }
    }

    /// A slow request.
    ///
    /// Its operation and stage are strings, so that nodes on other releases can display them.
    package struct Slow: Sendable, Equatable {
        /// When the request finished, in milliseconds since 1970.
        package var finishedAt: UInt64
        package var operation: String
        package var key: String
        package var microseconds: UInt64
        /// The stage that took longest.
        package var stage: String
        /// The name of the user who sent the request; empty if unknown.
        package var user = ""

        package init(finishedAt: UInt64, operation: String, key: String, microseconds: UInt64, stage: String) {
            self.finishedAt = finishedAt
            self.operation = operation
            self.key = key
            self.microseconds = microseconds
            self.stage = stage
        }
    }

    /// The maximum length of `alarms` and of `snapshots`.
    package static let listedMax = 16
    package static let slowMax = 5

    package var softwareVersion = ""
    package var zone = ""
    package var isReady = false
    package var process = Process()
    /// The size of the node's tablets.
    package var dataBytes: UInt64 = 0
    /// The free space and the size of the data's disk; 0 if unknown.
    package var diskFreeBytes: UInt64 = 0
    package var diskSizeBytes: UInt64 = 0
    package var alarms: [Alarm] = []
    /// The snapshots that the node is sending.
    package var snapshots: [NodeStatus.Snapshot] = []
    /// The node's recent slow requests, newest first.
    package var slowRequests: [Slow] = []

    package init() {}
}
