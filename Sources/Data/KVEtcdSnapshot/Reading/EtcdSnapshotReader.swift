package import KVEtcd

/// Reads the present keys and the leases from etcd's snapshot file, or from a copy of its database.
///
/// All methods throw an `EtcdSnapshotError`, or the errors of the file. No content makes them trap or loop.
package struct EtcdSnapshotReader: Sendable {
    /// Reads the present keys, in the order of their last change.
    package struct Keys {
        fileprivate let live: LiveChanges
        fileprivate var changes: ChangeCursor

        /// About how many bytes of the file have been read.
        package var readBytes: Int { changes.readBytes }

        package mutating func next() throws -> EtcdImportStep.Key? {
            while let change = try changes.next(wantsValue: live.contains) {
                if live.contains(change.index) { return change.key }
            }
            return nil
        }
    }

    /// The revision at which an etcd would resume after restoring the file.
    package private(set) var revision: Int64 = 1
    private let database: SnapshotDatabase
    private var live: LiveChanges

    /// Whether the file ends with a hash; without one, damage inside a key or a value goes unnoticed.
    package var hasHash: Bool { database.hasHash }

    /// Checks the file, and finds its present keys.
    ///
    /// The file is read once for its hash, and once more for about every `keysMax` keys. `progress` is told the share
    /// of the current pass that is done.
    package init(
        _ file: SnapshotFile,
        acceptsDamagedMetaPage: Bool = false,
        keysMax: Int = 3_000_000,
        progress: (Double) -> Void = { _ in }
    ) throws {
        database = try SnapshotDatabase(file, acceptsDamagedMetaPage: acceptsDamagedMetaPage, progress: progress)
        live = LiveChanges(keysMax: keysMax)
        do {
            try readMeta()
            repeat { try noteChanges { progress(Double($0) / Double(file.size)) } } while live.endPass()
        } catch {
            try checkIsUnchanged()
            throw error
        }
        guard EtcdLimits.importedNumbers.contains(revision) else {
            throw EtcdSnapshotError.damaged("it claims to have the revision \(revision)")
        }
    }

    package func keys() throws -> Keys { Keys(live: live, changes: try ChangeCursor(database)) }

    package func forEachLease(_ body: (EtcdImportStep.Lease) throws -> Void) throws {
        var elements = try database.cursor(in: EtcdSnapshotFormat.leasesBucket)
        while let element = try elements.next() {
            guard let lease = try? element.value.withUnsafeBytes(Self.decodeLease), lease.id != 0,
                element.key.elementsEqual(EtcdSnapshotFormat.key(ofLease: lease.id)),
                lease.seconds <= EtcdLimits.leaseSeconds.upperBound
            else { throw EtcdSnapshotError.damaged("a lease is malformed") }
            try body(lease)
        }
    }

    /// Throws if the file is the database of a running etcd, which has written to it since it was opened.
    package func checkIsUnchanged() throws { try database.checkIsUnchanged() }

    private mutating func readMeta() throws {
        var elements = try database.cursor(in: EtcdSnapshotFormat.metaBucket)
        while let element = try elements.next() {
            if EtcdSnapshotFormat.compactionKeys.contains(where: { element.key.elementsEqual($0.utf8) }) {
                guard let place = EtcdSnapshotFormat.place(in: element.value) else {
                    throw EtcdSnapshotError.damaged("its compacted revision is malformed")
                }
                // A compaction can remove the last change, if that is a deletion.
                revision = max(revision, place.revision)
            } else if element.key.elementsEqual(EtcdSnapshotFormat.storageVersionKey.utf8) {
                guard element.value.isEmpty || element.value.starts(with: "3.".utf8) else {
                    throw EtcdSnapshotError.unsupported("has a storage version other than 3")
                }
            }
        }
    }

    private mutating func noteChanges(progress: (_ readBytes: Int) -> Void) throws {
        var changes = try ChangeCursor(database)
        while let change = try changes.next(wantsValue: { _ in false }) {
            live.note(change.key.put.key, at: change.index, isDeletion: change.isDeletion)
            if change.index.isMultiple(of: 1_024) { progress(changes.readBytes) }
        }
        revision = max(revision, changes.revision)
    }

    private static func decodeLease(_ message: UnsafeRawBufferPointer) throws -> EtcdImportStep.Lease {
        var (lease, fields) = (EtcdImportStep.Lease(id: 0, seconds: 0), ProtobufReader(message))
        while let field = try fields.next() {
            if field == 1 { lease.id = try fields.number() }
            if field == 2 { lease.seconds = try fields.number() }
        }
        return lease
    }
}
