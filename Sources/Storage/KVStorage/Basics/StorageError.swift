package import KVEnvironment

package enum StorageError: Error, Equatable, Sendable, CustomStringConvertible {
    case file(FileError)
    /// Stored bytes are corrupt; they were not returned to the caller.
    case corruption(file: String, offset: UInt64 = 0, length: UInt64 = 0, what: String)
    /// A file is of a format that this version does not read.
    case unsupported(file: String, what: String)
    /// The memtables are full because flushing has fallen behind; retry later.
    ///
    /// Backpressure should have stopped the proposer before this.
    case memtablesFull
    case batchTooLong(bytes: Int, bytesMax: Int)
    /// The tablet takes no writes any more; the text says why and what to do.
    case readOnly(String)
    /// The tablet is closed or has failed to open.
    case closed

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
