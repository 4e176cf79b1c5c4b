import KVAdminModel
import KVBase
import KVNodeCore
import KVService

// The encoding of the answer to a peer call whose topic is `summary`. See docs/formats/peer-call.md.

extension NodeSummary {
    /// The newest format version that this node can read, sent with each request.
    ///
    /// Version 1 adds the user name to slow requests.
    static let version: UInt8 = 1

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(text: softwareVersion)
        bytes.append(text: zone)
        bytes.append(bits: isReady)
        bytes.append(varints: dataBytes, diskFreeBytes, diskSizeBytes)
        bytes.append(varints: process.uptimeMilliseconds, process.processorMicroseconds, process.residentBytes)
        bytes.append(varints: process.requests, process.failures)
        bytes.append(list: process.latencyCounts) { $0.append(varint: $1) }
        bytes.append(list: alarms) { bytes, alarm in
            bytes.append(text: alarm.name)
            bytes.append(text: alarm.text)
        }
        bytes.append(list: snapshots) { bytes, one in
            bytes.append(varints: UInt64(GroupID(reported: one.group).rawValue), NodeID(reported: one.node).rawValue)
            bytes.append(varints: one.totalBytes, one.arrivedBytes, one.reusedBytes, one.bytesPerSecond)
            bytes.append(text: one.problem)
        }
        bytes.append(list: slowRequests) { bytes, slow in
            bytes.append(varint: slow.finishedAt)
            bytes.append(text: slow.operation)
            bytes.append(text: slow.key)
            bytes.append(varint: slow.microseconds)
            bytes.append(text: slow.stage)
        }
        if slowRequests.contains(where: { !$0.user.isEmpty }) {
            for slow in slowRequests { bytes.append(text: slow.user) }
        }
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var summary = NodeSummary()
            (summary.softwareVersion, summary.zone) = try (reader.readText(), reader.readText())
            summary.isReady = try reader.readBits().0
            summary.dataBytes = try reader.readVarint()
            (summary.diskFreeBytes, summary.diskSizeBytes) = try (reader.readVarint(), reader.readVarint())
            summary.process = try reader.readProcess()
            for _ in 0..<(try reader.readListCount()) {
                summary.alarms.append(try Alarm(name: reader.readText(), text: reader.readText()))
            }
            for _ in 0..<(try reader.readListCount()) { summary.snapshots.append(try reader.readSnapshot()) }
            for _ in 0..<(try reader.readListCount()) { summary.slowRequests.append(try reader.readSlow()) }
            if reader.isAtEnd { return summary }
            for index in summary.slowRequests.indices { summary.slowRequests[index].user = try reader.readText() }
            return summary
        }
    }
}

extension ByteReader {
    fileprivate mutating func readProcess() throws(DecodingError) -> NodeSummary.Process {
        var process = NodeSummary.Process()
        (process.uptimeMilliseconds, process.processorMicroseconds) = try (readVarint(), readVarint())
        (process.residentBytes, process.requests, process.failures) = try (readVarint(), readVarint(), readVarint())
        for _ in 0..<(try readListCount()) { process.latencyCounts.append(try readVarint()) }
        return process
    }

    fileprivate mutating func readSnapshot() throws(DecodingError) -> NodeStatus.Snapshot {
        try NodeStatus.Snapshot(
            group: readID(),
            node: readID(),
            totalBytes: readVarint(),
            arrivedBytes: readVarint(),
            reusedBytes: readVarint(),
            bytesPerSecond: readVarint(),
            problem: readText()
        )
    }

    fileprivate mutating func readSlow() throws(DecodingError) -> NodeSummary.Slow {
        try NodeSummary.Slow(
            finishedAt: readVarint(),
            operation: readText(),
            key: readText(),
            microseconds: readVarint(),
            stage: readText()
        )
    }
}
