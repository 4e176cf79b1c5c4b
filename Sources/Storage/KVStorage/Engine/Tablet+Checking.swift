import Synchronization

extension Tablet {
    /// Holds one table against its checksums: the first whose file number is above `number`; returns its number and size, nil where none is.
    ///
    /// Where a byte is not what was written the tablet is damaged from then on, as after a read that met it. What cannot be read now is
    /// passed over. For a worker thread; it reads the whole file.
    package func checkTable(after number: UInt64) -> (number: UInt64, bytes: UInt64)? {
        let next = background.withLock { state in
            state.version.allFiles.lazy.map(\.file).filter { $0.metadata.number > number }
                .min { $0.metadata.number < $1.metadata.number }
        }
        // Held until here, so that no compaction removes the file meanwhile.
        guard let next else { return nil }
        do throws(StorageError) { try SSTableCheck.run(options.fileSystem, next.path) } catch { noteReadError(error) }
        return (next.metadata.number, next.metadata.size)
    }
}
