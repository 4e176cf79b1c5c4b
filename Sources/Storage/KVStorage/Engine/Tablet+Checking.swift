import Synchronization

extension Tablet {
    /// Verifies the checksums of one table: the first whose file number is greater than `number`.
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
        do throws(StorageError) { try SSTableCheck.run(options.fileSystem, next.path) } catch { noteReadError(error) }
        return (next.metadata.number, next.metadata.size)
    }
}
