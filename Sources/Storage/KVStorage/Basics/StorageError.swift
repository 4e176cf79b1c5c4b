package import KVEnvironment

/// Why the storage engine could not do what was asked.
package enum StorageError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A file operation failed.
    case file(FileError)
    /// Stored bytes are not what was written: which file, where, how many bytes, what is wrong.
    ///
    /// They were not returned.
    case corruption(file: String, offset: UInt64, length: UInt64, what: String)
    /// A file is of a format that this version does not read.
    case unsupported(file: String, what: String)
    /// Memtables hold as much as they may and flushing does not keep up: try again later.
    ///
    /// The proposer should have stopped.
    case memtablesFull
    /// A batch is longer than a batch may be.
    case batchTooLong(bytes: Int, bytesMax: Int)
    /// The tablet takes no writes any more; the text says why and what to do.
    case readOnly(String)
    /// The tablet is closed or has failed to open.
    case closed

    /// One line for a person.
    package var description: String {
        switch self {
        case .file(let error): "\(error)"
        case .corruption(let file, let offset, let length, let what):
            "\(file): bytes \(offset)..<\(offset &+ length): \(what)"
        case .unsupported(let file, let what): "\(file): \(what); use a newer version"
        case .memtablesFull: "memtables are full because flushes cannot keep up; try again"
        case .batchTooLong(let bytes, let bytesMax): "a batch of \(bytes) bytes exceeds the limit of \(bytesMax)"
        case .readOnly(let why): "read-only: \(why)"
        case .closed: "the tablet is closed"
        }
    }

    /// Whether the disk is full: the operation may succeed later.
    package var isNoSpace: Bool {
        if case .file(let error) = self { return error.reason == .noSpace }
        return false
    }
}
