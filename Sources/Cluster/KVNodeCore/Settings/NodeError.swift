import KVEnvironment
import KVLog
import KVReplication
import KVStorage

/// The reason why a node cannot start, with the remedy.
package struct NodeError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) {
        self.description = description
    }
}

extension NodeError {
    /// The remedy for a file error at startup; nil for other errors, and if there is no advice to add.
    package static func remedy(forFileErrorIn error: any Error) -> String? {
        let failed: FileError
        switch error {
        case let error as FileError: failed = error
        case IdentityStore.Failure.file(let error), StorageError.file(let error), LogError.file(let error),
            LogError.segmentUnavailable(let error), LogError.damaged(.inputOutput(let error)),
            GroupStore.Failure.file(let error):
            failed = error
        default: return nil
        }
        switch failed.reason {
        case .permission:
            return
                "Make the data directory owned and writable by the user that the node runs as. If the disk is mounted read-only, check it for damage"
        case .noSpace where failed.isOutOfInodes:
            return "Free about 50 inodes on that disk and start the node again; no acknowledged write is lost"
        case .noSpace:
            return "Free space on that disk or enlarge it, then start the node again; no acknowledged write is lost"
        // The error numbers 20 and 24 are ENOTDIR and EMFILE.
        case .exists, .other(20): return "node.data_dir and log.dir must name directories that exist or can be created"
        case .other(24): return "Raise the limit of open files (LimitNOFILE in the unit, ulimit -n)"
        case .notFound, .inputOutput, .locked, .other: return nil
        }
    }
}
