package import KVBase

/// A slow-log record: a request that exceeded the configured duration, with the time spent in each stage.
///
/// The protocol server supplies the command and the user, and the leader supplies the stage timings. A record is
/// complete only if the server and the leader are on the same node. For each log entry, the leader records only the
/// write that waited longest.
package struct SlowRequestRecord: Sendable, Equatable {
    /// The durations of a request's consecutive stages, in nanoseconds.
    package struct Stages: Sendable, Equatable {
        /// The time from arrival at the leader until the write was proposed or the read's heartbeat round began.
        package var queue: UInt64 = 0
        /// The time spent waiting for the locks of a transaction across groups, which `queue` excludes.
        package var lock: UInt64 = 0
        /// The time spent waiting for the log thread to start writing the entry; 0 for reads.
        package var propose: UInt64 = 0
        /// The time spent waiting for the entry to become durable on this node; 0 for reads.
        package var sync: UInt64 = 0
        /// The time spent waiting for a majority to store the entry or, for a read, to confirm the leader.
        package var replicate: UInt64 = 0
        /// The duration of the last stage, which ends when the request has been applied and answered.
        package var apply: UInt64 = 0

        package init() {}

        package var total: UInt64 { queue &+ lock &+ propose &+ sync &+ replicate &+ apply }

        /// The stages by name, in order; `lock` appears only if the request waited for a lock.
        package var named: [(name: String, nanoseconds: UInt64)] {
            let later = [("propose", propose), ("sync", sync), ("replicate", replicate), ("apply", apply)]
            return (lock > 0 ? [("queue", queue), ("lock", lock)] : [("queue", queue)]) + later
        }

        /// Moves time from `queue` to `lock`.
        package mutating func countAsLockWait(_ nanoseconds: UInt64) {
            (queue, lock) = (queue - min(queue, nanoseconds), nanoseconds)
        }
    }

    /// A sequence number, unique within this process.
    package var id: UInt64
    /// When the request finished, in milliseconds since 1970.
    package var finishedAt: UInt64
    package var group: GroupID
    package var shard: ShardID
    /// The operation as the leader recorded it.
    ///
    /// If this is nil, the leader's data is missing, so the group, shard, index and stages are unknown too.
    package var operation: Operation?
    /// The protocol server's measurement; nil if only the leader recorded the request.
    package var served: ServedRequest?
    /// The request's key, truncated to `keyBytesMax` bytes.
    package var key: [UInt8]
    /// How many requests shared the entry or read round, including this one.
    package var requests: Int
    /// The index of the write's entry, or the index that a read waited for.
    package var index: LogIndex
    package var stages: Stages

    /// The maximum number of key bytes that a record stores.
    package static let keyBytesMax = 64

    package init(
        id: UInt64,
        finishedAt: UInt64,
        group: GroupID,
        shard: ShardID,
        operation: Operation?,
        key: [UInt8],
        requests: Int,
        index: LogIndex,
        stages: Stages
    ) {
        self.id = id
        self.finishedAt = finishedAt
        self.group = group
        self.shard = shard
        self.operation = operation
        self.key = Array(key.prefix(Self.keyBytesMax))
        self.requests = requests
        self.index = index
        self.stages = stages
    }
}

extension SlowRequestRecord {
    /// Creates a record from the protocol server's measurement alone, without the leader's stage timings.
    package init(_ served: ServedRequest, finishedAt: UInt64) {
        self.init(
            id: 0,
            finishedAt: finishedAt,
            group: GroupID(0),
            shard: ShardID(0),
            operation: nil,
            key: served.key,
            requests: served.count,
            index: 0,
            stages: Stages()
        )
        self.served = served
    }

    package var nanoseconds: UInt64 { operation == nil ? served?.nanoseconds ?? 0 : stages.total }
    package var operationText: String { operation.map { "\($0)" } ?? served?.command ?? "" }
    package var knownStages: [(name: String, nanoseconds: UInt64)] { operation == nil ? [] : stages.named }

    /// The key as text; spaces, backslashes and bytes other than printable ASCII appear as `\xNN`.
    package var keyText: String {
        var text = ""
        for byte in key {
            if byte > 0x20, byte < 0x7f, byte != UInt8(ascii: "\\") {
                text.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                text += "\\x" + (byte < 16 ? "0" : "") + String(byte, radix: 16)
            }
        }
        return text
    }
}
