package import KVEnvironment

package enum LogError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A file operation failed; a failed write or sync also poisons the writer.
    case file(FileError)
    /// An earlier write or sync failed; the log must be reopened and recovered.
    case poisoned(FileError)
    /// The next segment could not be created.
    ///
    /// Nothing was written, so the call can be retried.
    case segmentUnavailable(FileError)
    case closed
    /// The record is longer than `LogFormat.recordBytesMax`.
    case recordTooLong(Int)
    /// Reading the log ended with corruption or an I/O error.
    case damaged(LogVerdict)
    /// The file belongs to another log.
    case foreign(path: String, expected: [UInt8], found: [UInt8])
    /// The file is of a version that this program does not know.
    case unsupportedVersion(path: String, version: UInt32)

    package var description: String {
        switch self {
        case .file(let error): "log: \(error)"
        case .poisoned(let error): "the log accepts no writes after an earlier failure (\(error)); restart the node"
        case .segmentUnavailable(let error): "cannot create the next log segment: \(error)"
        case .closed: "the log is closed"
        case .recordTooLong(let count):
            "a log record of \(count) bytes exceeds the limit of \(LogFormat.recordBytesMax)"
        case .damaged(let verdict): "\(verdict)"
        case .foreign(let path, let expected, let found):
            "\(path) belongs to another log: expected identity \(expected), found \(found)"
        case .unsupportedVersion(let path, let version):
            "\(path) has format version \(version); this program reads version \(LogFormat.version)"
        }
    }
}

package struct LogLocation: Equatable, Sendable, CustomStringConvertible {
    package var path: String
    /// The byte offset within the file.
    package var offset: UInt64
    /// The byte offset from the start of the whole log.
    package var position: UInt64

    package init(path: String, offset: UInt64, position: UInt64) {
        self.path = path
        self.offset = offset
        self.position = position
    }

    package var description: String { "\(path), offset \(offset) (position \(position))" }
}

/// How reading a log ended.
package enum LogVerdict: Equatable, Sendable, CustomStringConvertible {
    /// The log ends after a complete record; `isClosed` is true if the writer closed it.
    case cleanEnd(LogLocation, isClosed: Bool)
    /// The log ends with an incomplete write that was never reported as durable.
    case tornTail(LogLocation)
    /// The log is corrupt: bytes before `provenDurableThrough` were once durable, but are now invalid.
    ///
    /// Never repair this by truncating the log.
    case corruption(LogLocation, provenDurableThrough: UInt64, LogDamage)
    /// The disk could not be read.
    case inputOutput(FileError)

    /// Whether it is safe to append to the log.
    package var isUsable: Bool {
        switch self {
        case .cleanEnd, .tornTail: true
        case .corruption, .inputOutput: false
        }
    }

    /// Returns an error message if a padded file's size shows that it was truncated.
    ///
    /// Without this check, a file that was truncated between two records would look valid.
    package func lossOfEnd(ofPadded fileBytes: UInt64) -> String? {
        if LogFormat.isPadded(fileBytes) { return nil }
        if case .cleanEnd(_, isClosed: true) = self { return nil }
        return "the file was cut short at \(fileBytes) bytes: durable edits are lost"
    }

    package var description: String {
        switch self {
        case .cleanEnd(let location, let isClosed): "clean end\(isClosed ? ", closed," : "") at \(location)"
        case .tornTail(let location): "torn tail at \(location)"
        case .corruption(let location, let proven, let damage):
            "corruption at \(location): \(damage); bytes before position \(proven) were durable"
        case .inputOutput(let error): "\(error)"
        }
    }
}

/// A kind of damage to bytes that were durable.
package enum LogDamage: Equatable, Sendable, CustomStringConvertible {
    /// An expected chunk is missing or invalid.
    case badChunk
    /// The file's header record is unreadable.
    case badHeader
    /// A segment is missing from the middle of the log.
    case missingSegment(UInt32)
    /// The segment is shorter than the length recorded in the next segment's header.
    case shortFile(expected: UInt64, found: UInt64)
    /// The number of records in the segment does not match the count in the next segment's header.
    case recordCount(expected: UInt64, found: UInt64)
    /// A segment does not begin where the previous segment ends.
    case disconnected(expected: UInt64, found: UInt64)
    /// A record is framed correctly, but its payload is invalid.
    case badRecord
    /// The log ends before an entry that the node's other files refer to.
    case missingEntries(group: UInt32, last: UInt64, expected: UInt64)
    /// An entry's term differs from the term that the node's other files record for that index.
    case otherTerm(group: UInt32, index: UInt64, expected: UInt64, found: UInt64)
    /// The log has fewer records than when it was closed.
    case lostEnd(expected: UInt64, found: UInt64)
    /// `walreplay truncate` removed part of the log and saved it in `backup`.
    case truncatedByHand(backup: String)

    package var description: String {
        switch self {
        case .badChunk: "no valid chunk"
        case .badHeader: "no valid header record"
        case .missingSegment(let number): "segment \(LogFormat.segmentName(number)) is missing"
        case .shortFile(let expected, let found): "the file has \(found) bytes, expected \(expected)"
        case .recordCount(let expected, let found): "\(found) records, expected \(expected)"
        case .disconnected(let expected, let found): "begins at position \(found) instead of \(expected)"
        case .badRecord: "a record with invalid content"
        case .missingEntries(let group, let last, let expected):
            "the log of group \(group) ends at entry \(last), but once held entry \(expected): acknowledged entries are lost"
        case .otherTerm(let group, let index, let expected, let found):
            "entry \(index) of group \(group) has term \(found), expected \(expected)"
        case .lostEnd(let expected, let found):
            "the log ends at record \(found), but had \(expected) when it was closed: acknowledged entries are lost"
        case .truncatedByHand(let backup):
            "the log was truncated manually and may lack acknowledged writes; restore it from \(backup)"
        }
    }
}
