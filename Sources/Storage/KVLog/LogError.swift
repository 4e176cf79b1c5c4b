package import KVEnvironment

/// Why a log cannot be written or opened.
package enum LogError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A file operation failed; where it was a write or a sync of the log, the writer is poisoned from now on.
    case file(FileError)
    /// A write or sync failed before, for this reason: nothing more is written.
    ///
    /// Reopen and recover.
    case poisoned(FileError)
    /// The next segment cannot be made, for this reason; nothing was written, and the call may be tried again.
    case segmentUnavailable(FileError)
    /// The writer was closed.
    case closed
    /// The record is longer than `LogFormat.recordBytesMax`.
    case recordTooLong(Int)
    /// The log cannot be believed as far as it goes: a verdict of corruption or an input/output error.
    case damaged(LogVerdict)
    /// The file belongs to another log.
    case foreign(path: String, expected: [UInt8], found: [UInt8])
    /// The file is of a version that this program does not know.
    case unsupportedVersion(path: String, version: UInt32)

    /// One line for a person.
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

/// A location in a log.
package struct LogLocation: Equatable, Sendable, CustomStringConvertible {
    /// The file.
    package var path: String
    /// The byte in the file.
    package var offset: UInt64
    /// The byte counted over the whole log.
    package var position: UInt64

    /// A location.
    package init(path: String, offset: UInt64, position: UInt64) {
        self.path = path
        self.offset = offset
        self.position = position
    }

    /// One phrase for a person.
    package var description: String { "\(path), offset \(offset) (position \(position))" }
}

/// How reading a log ended.
package enum LogVerdict: Equatable, Sendable, CustomStringConvertible {
    /// Nothing follows; `isClosed` where the last writer said so.
    case cleanEnd(LogLocation, isClosed: Bool)
    /// A write that was never claimed durable is not whole: the log ends here.
    case tornTail(LogLocation)
    /// Bytes that were durable once, up to the position `provenDurableThrough`, do not read: never cut here.
    case corruption(LogLocation, provenDurableThrough: UInt64, LogDamage)
    /// The disk could not be read.
    case inputOutput(FileError)

    /// Whether the log may be continued where it ends.
    package var isUsable: Bool {
        switch self {
        case .cleanEnd, .tornTail: true
        case .corruption, .inputOutput: false
        }
    }

    /// What is wrong where a padded file of this size, which reads to this end, is not all that was written: cut between two records it
    /// reads well, as what it was once.
    package func lossOfEnd(ofPadded fileBytes: UInt64) -> String? {
        if LogFormat.isPadded(fileBytes) { return nil }
        if case .cleanEnd(_, isClosed: true) = self { return nil }
        return "the file was cut short at \(fileBytes) bytes: durable edits are lost"
    }

    /// One line for a person.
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

/// What is wrong with bytes that were durable once.
package enum LogDamage: Equatable, Sendable, CustomStringConvertible {
    /// No valid chunk where one has to be.
    case badChunk
    /// The file's header record does not read.
    case badHeader
    /// A segment between two others is not there.
    case missingSegment(UInt32)
    /// The file is shorter than its successor says.
    case shortFile(expected: UInt64, found: UInt64)
    /// The segment's records are not as many as its successor says.
    case recordCount(expected: UInt64, found: UInt64)
    /// A successor does not begin where its predecessor ends.
    case disconnected(expected: UInt64, found: UInt64)
    /// A record is well framed but does not say what its owner writes.
    case badRecord
    /// The log ends before an entry that was in it, by the word of its owner's other files.
    case missingEntries(group: UInt32, last: UInt64, expected: UInt64)
    /// An entry is of another term than the one that was there, by the word of its owner's other files.
    case otherTerm(group: UInt32, index: UInt64, expected: UInt64, found: UInt64)
    /// The log was closed with more records than are there.
    case lostEnd(expected: UInt64, found: UInt64)
    /// `walreplay truncate` took a part of the log away and kept it in this file.
    case cutByHand(backup: String)

    /// One phrase for a person.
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
        case .cutByHand(let backup):
            "the log was truncated manually and may lack acknowledged writes; restore it from \(backup)"
        }
    }
}
