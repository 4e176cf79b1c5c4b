import KVEnvironment
import Synchronization

extension Tablet {
    private var checkedPath: String { options.directory + "/CHECKED" }

    /// The file number up to which an unfinished check had come; nil if there is no such check.
    ///
    /// Call it on a worker.
    package func resumedCheck() -> UInt64? {
        guard options.fileSystem.exists(checkedPath), let text = try? options.fileSystem.readAll(checkedPath) else {
            return nil
        }
        return UInt64(String(decoding: text.prefix(20).prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self))
    }

    /// Stores the position for `resumedCheck`, or removes it; call it on a worker.
    ///
    /// Failures are ignored, because they only make a check repeat some files after a restart.
    package func recordCheck(through number: UInt64?) {
        guard !isClosing else { return }
        if let number {
            try? options.fileSystem.replace(checkedPath, with: Array("\(number)\n".utf8))
        } else if options.fileSystem.exists(checkedPath) {
            try? options.fileSystem.remove(checkedPath)
        }
    }

    /// Verifies the checksums of one table or value file: the first whose file number is greater than `number`.
    ///
    /// Returns that table's number and size, or nil if no table is left. Corruption marks the tablet as damaged. A
    /// temporarily unreadable table is skipped. Call this method on a worker, because it reads the whole file.
    package func checkTable(after number: UInt64) -> (number: UInt64, bytes: UInt64)? {
        let next = background.withLock { state in
            state.version.allFiles.lazy.map(\.file).filter { $0.metadata.number > number }
                .min { $0.metadata.number < $1.metadata.number }
        }
        // The reference in `next` keeps compactions from deleting the table's file during the check.
        guard let next else { return nil }
        do throws(StorageError) { try SSTableCheck.run(options.fileSystem, next.path) } catch {
            noteReadError(missingFile(among: [next], after: error) ?? error)
        }
        return (next.metadata.number, next.metadata.size)
    }

    /// The damage that explains a failure to find a file; reads do not notice if an open file has lost its name.
    func missingFile(among files: [SSTableFile], after error: StorageError) -> StorageError? {
        guard case .file(let failure) = error, failure.reason == .notFound, !isClosing else { return nil }
        return files.first { !options.fileSystem.exists($0.path) }?.failure(failure)
    }
}
