import KVEtcd

/// Reads the puts and deletions of a snapshot, oldest first.
struct ChangeCursor {
    struct Change {
        /// How many changes precede this one in the file.
        let index: Int
        /// A deletion has only the key and `modRevision`.
        var key: EtcdImportStep.Key
        let isDeletion: Bool
    }

    /// The revision of the last element so far.
    private(set) var revision: Int64 = 1
    /// The length of the elements so far.
    private(set) var readBytes = 0
    private var elements: BoltCursor
    private var count = 0

    init(_ database: SnapshotDatabase) throws { elements = try database.cursor(in: EtcdSnapshotFormat.changesBucket) }

    /// Returns the next change; its value is copied only if `wantsValue` accepts its index.
    mutating func next(wantsValue: (Int) -> Bool) throws -> Change? {
        while let element = try elements.next() {
            guard !element.isBucket, let place = EtcdSnapshotFormat.place(in: element.key) else {
                throw EtcdSnapshotError.damaged("a change after revision \(revision) has a malformed revision")
            }
            revision = place.revision
            readBytes += BoltFormat.elementBytes + element.key.count + element.value.count
            // An element without a key only records a revision, as `etcdutl snapshot restore --bump-revision` does.
            if element.value.isEmpty { continue }
            let key = try? element.value.withUnsafeBytes { try Self.decode($0, withValue: wantsValue(count)) }
            guard var key, !key.put.key.isEmpty, place.isDeletion || isPlausible(key) else {
                throw EtcdSnapshotError.damaged("a change of revision \(revision) is malformed")
            }
            key.modRevision = revision
            count += 1
            return Change(index: count - 1, key: key, isDeletion: place.isDeletion)
        }
        return nil
    }

    private func isPlausible(_ key: EtcdImportStep.Key) -> Bool {
        key.modRevision == revision && key.createRevision >= 1 && key.createRevision <= revision
            && EtcdLimits.importedNumbers.contains(key.version)
    }

    private static func decode(_ message: UnsafeRawBufferPointer, withValue: Bool) throws -> EtcdImportStep.Key {
        var key = EtcdImportStep.Key(EtcdPut([], []), createRevision: 0, modRevision: 0, version: 0)
        var fields = ProtobufReader(message)
        while let field = try fields.next() {
            switch field {
            case 1: key.put.key = try fields.bytes()
            case 2: key.createRevision = try fields.number()
            case 3: key.modRevision = try fields.number()
            case 4: key.version = try fields.number()
            case 5: if withValue { key.put.value = try fields.bytes() } else { _ = try fields.message() }
            case 6: key.put.lease = try fields.number()
            default: break
            }
        }
        return key
    }
}
