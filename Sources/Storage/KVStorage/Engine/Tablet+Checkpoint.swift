package import KVEnvironment
import Synchronization

/// The point in a tablet's history that a checkpoint will capture, once the earlier writes are flushed.
package struct CheckpointTicket: Sendable {
    /// The tablet's mark when the ticket was issued.
    package let mark: TabletMark
    let memtableID: UInt64
}

extension Tablet {
    /// Seals the active memtable, so that a checkpoint can capture the tablet as it is now.
    ///
    /// No I/O. Home scheduler only.
    /// - Throws: `memtablesFull`: try again later.
    package func sealForCheckpoint() throws(StorageError) -> CheckpointTicket {
        try seal(room: 0)
        return CheckpointTicket(mark: active.mark, memtableID: active.id - 1)
    }

    /// A checkpoint ticket that covers only the SSTables, and omits unflushed writes.
    ///
    /// Tests use it to inject a bug deliberately.
    package var ticketOfTables: CheckpointTicket { CheckpointTicket(mark: durableMark, memtableID: 0) }

    /// Creates an independent tablet in `directory` with the content at `ticket`, replacing anything there.
    ///
    /// It waits for the flush, hard-links or copies the tables, and writes a manifest. `completion` runs on a worker
    /// once everything is durable.
    ///
    /// Call it in the same loop turn as `sealForCheckpoint`, or later flushes may be included. Pass `mark` if the new
    /// tablet will follow a different log, or have fewer slots. In that case a group is waiting for the checkpoint, so
    /// the work runs on `urgentWorkers` instead of queuing behind compactions. With a `trail`, the new tablet
    /// shares as much as possible with that trail's previous checkpoint.
    package func checkpoint(
        _ ticket: CheckpointTicket,
        into directory: String,
        as mark: TabletMark? = nil,
        following trail: FlushTrail? = nil,
        _ completion: @escaping @Sendable (Result<TabletMark, StorageError>) -> Void
    ) {
        awaitFlushed(through: ticket.memtableID) { result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let last):
                let version = trail?.advance(to: last) ?? last.version
                let flushed = FlushedState(version: version, mark: last.mark, lastSequence: last.lastSequence)
                let urgent = mark == nil ? nil : self.options.urgentWorkers
                (urgent ?? self.options.workers).submit { completion(self.writeCheckpoint(flushed, directory, mark)) }
            }
        }
        scheduleWork()
    }

    /// Seals the active memtable and creates a checkpoint.
    ///
    /// Home scheduler only.
    package func checkpoint(
        into directory: String,
        as mark: TabletMark? = nil,
        following trail: FlushTrail? = nil,
        _ completion: @escaping @Sendable (Result<TabletMark, StorageError>) -> Void
    ) {
        do throws(StorageError) {
            checkpoint(try sealForCheckpoint(), into: directory, as: mark, following: trail, completion)
        } catch {
            completion(.failure(error))
        }
    }

    /// Writes a tablet without rows in `directory`, replacing anything there; call it on a worker.
    package static func writeEmpty(
        as mark: TabletMark,
        identity: UInt64,
        into directory: String,
        _ fileSystem: any FileSystem
    ) throws(StorageError) {
        var edit = VersionEdit(listing: .empty)
        (edit.identity, edit.mark, edit.lastSequence) = (identity, mark, 0)
        try write(edit, sharing: [], into: directory, fileSystem)
    }

    private static func write(
        _ listing: VersionEdit,
        sharing files: [(path: String, name: String, number: UInt64)],
        into directory: String,
        _ fileSystem: any FileSystem
    ) throws(StorageError) {
        do throws(FileError) {
            try fileSystem.removeTree(directory)
            try fileSystem.createDirectory(directory)
            for file in files { try fileSystem.shareFile(file.path, to: directory + "/" + file.name) }
        } catch { throw .file(error) }
        var edit = listing
        let number = (files.map(\.number).max() ?? 0) + 1
        edit.nextFileNumber = number + 1
        let writer = try ManifestStore.write(fileSystem, directory, number: number, state: edit)
        do { try writer.close() } catch { throw StorageError(error, directory) }
        do throws(FileError) { try fileSystem.synchronizeDirectory(parentDirectory(of: directory)) } catch {
            throw .file(error)
        }
    }

    @export(interface)
    private func writeCheckpoint(
        _ flushed: FlushedState,
        _ directory: String,
        _ mark: TabletMark?
    ) -> Result<TabletMark, StorageError> {
        let version = isDiscardable(flushed.mark) ? .empty : flushed.version
        let files = version.allFiles
        do throws(StorageError) {
            var edit = VersionEdit(listing: version)
            edit.identity = options.randomness.next()
            edit.mark = mark ?? flushed.mark
            edit.lastSequence = flushed.lastSequence
            let shared = files.map { ($0.file.path, $0.file.metadata.name, $0.file.metadata.number) }
            try Self.write(edit, sharing: shared, into: directory, options.fileSystem)
            return .success(mark ?? flushed.mark)
        } catch {
            guard let damage = missingFile(among: files.map(\.file), after: error) else { return .failure(error) }
            noteReadError(damage)
            return .failure(damage)
        }
    }
}
