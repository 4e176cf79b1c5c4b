import KVBase

/// The constants of the log format, described in docs/formats/log.md.
package enum LogFormat {
    /// The version that the header record of each file carries.
    package static let version: UInt32 = 1
    /// The size of a log block; a chunk never crosses a block boundary.
    package static let blockBytes = 32 * 1024
    /// The size of a chunk header.
    ///
    /// If the space left in a block is too small for a header, that space is filled with zeros.
    package static let chunkHeaderBytes = 20
    /// The minimum size of a padded file.
    static let paddedBytesMin: UInt64 = 32 * 1024
    /// The maximum size of a record, which leaves room for a write batch, the Raft log's framing and the kind byte.
    package static let recordBytesMax = Limits.batchBytesMax * 2

    // The offsets of the fields in a chunk's header.
    static let checksumOffset = 0
    static let lengthOffset = 4
    static let positionOffset = 6
    static let flagsOffset = 7
    static let numberOffset = 8
    static let syncedOffset = 12

    /// A chunk's position within its record.
    enum Position: UInt8 {
        /// Bytes that were zero-filled and never written.
        case zeroed = 0
        /// The chunk holds a whole record.
        ///
        /// If its length is 0, it holds no record and only stores the durable position.
        case full = 1
        case first = 2
        case middle = 3
        case last = 4
        /// Nothing follows: the log was closed.
        case endOfFile = 5
    }

    /// Whether a padded log file can have this size.
    ///
    /// Until such a file is closed, its size is a power of two and at least `paddedBytesMin`.
    package static func isPadded(_ size: UInt64) -> Bool {
        size >= paddedBytesMin && size & (size - 1) == 0
    }

    package static func segmentName(_ number: UInt32) -> String { paddedNumber(UInt64(number)) + segmentSuffix }

    /// Parses a segment's file name; nil for any other name.
    package static func segmentNumber(_ name: String) -> UInt32? {
        guard name.hasSuffix(segmentSuffix) else { return nil }
        let digits = name.dropLast(segmentSuffix.count)
        guard digits.count >= 8, digits.allSatisfy({ $0.isASCII && $0.isNumber }) else { return nil }
        return UInt32(digits)
    }

    /// `walreplay truncate` names its backups with the segment's name, this infix and a number.
    package static let backupInfix = ".backup-"

    /// Finds a backup file made by `walreplay truncate`.
    ///
    /// If such a file exists, the log is incomplete.
    package static func backup(in names: [String]) -> String? {
        names.ordered().first { name in
            guard let range = name.firstRange(of: backupInfix) else { return false }
            return segmentNumber(String(name[..<range.lowerBound])) != nil
        }
    }

    package static let segmentSuffix = ".log"
    /// The suffix of a file that is still being created.
    ///
    /// Such files are discarded after a restart.
    package static let temporarySuffix = ".tmp"
}

/// The kind of a record, stored as its first byte.
package struct LogRecordKind: Hashable, Sendable, RawRepresentable, CustomStringConvertible {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The first record of each file, written by `LogWriter` itself.
    package static let header = LogRecordKind(rawValue: 1)
    /// A write batch of a standalone tablet.
    package static let batch = LogRecordKind(rawValue: 2)
    /// A run of entries of one Raft group.
    package static let raftEntries = LogRecordKind(rawValue: 3)
    /// Term, vote and commit of one Raft group.
    package static let raftState = LogRecordKind(rawValue: 4)
    /// An edit of a tablet's manifest.
    package static let versionEdit = LogRecordKind(rawValue: 5)
    /// The state of every group, at the start of a segment of the Raft log.
    package static let segmentState = LogRecordKind(rawValue: 6)
    /// An edit of a group's manifest.
    package static let groupEdit = LogRecordKind(rawValue: 7)
    /// Resets one Raft group's log after a snapshot.
    package static let raftReset = LogRecordKind(rawValue: 8)
    /// The node's replica of one Raft group was deleted.
    package static let raftForgotten = LogRecordKind(rawValue: 9)

    package var description: String {
        switch self {
        case .header: "header"
        case .batch: "batch"
        case .raftEntries: "raft entries"
        case .raftState: "raft state"
        case .versionEdit: "version edit"
        case .segmentState: "segment state"
        case .groupEdit: "group edit"
        case .raftReset: "raft reset"
        case .raftForgotten: "raft forgotten"
        default: "kind \(rawValue)"
        }
    }
}

/// Formats a file number with at least eight decimal digits.
package func paddedNumber(_ number: UInt64) -> String {
    let digits = String(number)
    return String(repeating: "0", count: max(0, 8 - digits.count)) + digits
}
