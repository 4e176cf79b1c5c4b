/// Reads the values that the tables of one version refer to.
struct ValueLookup {
    private let files: ValueFiles
    private let directory: String
    /// The block that `read` used last, because an iterator often needs its next value too.
    private var last: (key: BlockKey, block: Block)?

    /// `directory` is the tablet's, for error messages.
    init(_ files: ValueFiles, in directory: String) { (self.files, self.directory) = (files, directory) }

    /// Looks up a single value, which is valid while `pin` is held.
    ///
    /// With `memoryOnly`, the result is nil if that would wait for the disk.
    func find(
        _ reference: ValueReference,
        of key: ByteView,
        memoryOnly: Bool
    ) throws(StorageError) -> (value: ByteView, pin: Block)? {
        guard let reader = try file(of: reference).open(memoryOnly: memoryOnly) else { return nil }
        let lookup = try reference.id.withRecordKey(key) { (recordKey) throws(StorageError) in
            // A value file has no filter, so any hash will do.
            try reader.find(recordKey, 0, .max, memoryOnly: memoryOnly)
        }
        switch lookup {
        case .needsDisk: return nil
        case .found(_, let value, let pin) where value.count == reference.length: return (value, pin)
        case .found, .absent: throw Self.missing(reference, in: reader.path)
        }
    }

    /// Reads a value for an iterator; the result is valid until the next call.
    mutating func read(_ reference: ValueReference, of key: ByteView, fillCache: Bool) throws(StorageError) -> ByteView
    {
        let reader = try file(of: reference).openReader()
        return try reference.id.withRecordKey(key) { (recordKey) throws(StorageError) in
            guard let position = try reader.indexPosition(notBefore: recordKey) else {
                throw Self.missing(reference, in: reader.path)
            }
            let handle = try reader.handle(at: position)
            let blockKey = BlockKey(uid: reader.uid, offset: handle.offset)
            if last?.key != blockKey { last = (blockKey, try reader.dataBlock(handle, fillCache: fillCache)) }
            guard let block = last?.block, case .found(_, let value) = BlockSearch.newest(block.view, recordKey, .max),
                value.count == reference.length
            else { throw Self.missing(reference, in: reader.path) }
            return value
        }
    }

    private func file(of reference: ValueReference) throws(StorageError) -> SSTableFile {
        guard let entry = files.entry(ofOrigin: reference.id.origin) else {
            throw Self.missing(reference, in: directory)
        }
        return entry.file
    }

    private static func missing(_ reference: ValueReference, in path: String) -> StorageError {
        .corruption(file: path, what: "\(reference.id) is missing, but a table refers to it")
    }
}
