import KVEtcd

/// One walk through a keyspace's changes and leases, whose rows already have the order of etcd's buckets.
struct SnapshotPass {
    let state: EtcdState
    var pages: BoltWriter
    /// Set once all pages have been laid out.
    private(set) var result: BoltMeta?

    private let rows: any EtcdRowSource
    private let format: EtcdRowFormat
    private var kind = EtcdRowFormat.Kind.change
    /// The key at which the walk resumes; a cursor is not kept, because it would keep memtables alive.
    private var nextRow: [UInt8]
    private var lastRevision: Int64 = 1
    private var message: [UInt8] = []

    init(_ rows: any EtcdRowSource, _ format: EtcdRowFormat, _ state: EtcdState, pageBytes: Int) {
        (self.rows, self.format, self.state, nextRow) = (rows, format, state, format.start(.change))
        pages = BoltWriter(pageBytes: pageBytes, keyBytesMax: EtcdSnapshotFormat.keyBytesMax)
    }

    /// Reads rows until `pages` has this much output, or until the end.
    mutating func advance(toOutputBytes wanted: Int) throws {
        while result == nil, pages.output.count < wanted {
            let cursor = try rows.cursor(from: nextRow, below: format.end(kind))
            while cursor.isValid, pages.output.count < wanted {
                try cursor.withRow { try add(row: $0, $1) }
                try cursor.next()
            }
            if cursor.isValid {
                try cursor.withRow { key, _ in nextRow = Array(key) }
            } else if kind == .change {
                endChanges()
            } else {
                endDatabase()
            }
        }
    }

    private mutating func add(row key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws {
        message.removeAll(keepingCapacity: true)
        switch try EtcdRow(key: key, value: value) {
        case .change(let place, let change):
            change.appendKeyValue(fromRow: value, to: &message)
            pages.add(EtcdSnapshotFormat.key(of: place, isDeletion: change.head == nil), message)
            lastRevision = place.revision
        case .lease(let id, let lease):
            lease.appendMessage(id: id, to: &message)
            pages.add(EtcdSnapshotFormat.key(ofLease: id), message)
        default: preconditionFailure("a cursor has left its range")
        }
    }

    private mutating func endChanges() {
        // `snapshot status` and `--bump-revision` take the last change for the current revision, but a jump has no
        // change. Add the deletion of the empty key, which no client can read or watch.
        if lastRevision < state.revision {
            pages.add(EtcdSnapshotFormat.key(of: EtcdPlace(state.revision), isDeletion: true), [])
        }
        pages.endBucket(named: EtcdSnapshotFormat.changesBucket)
        (kind, nextRow) = (.lease, format.start(.lease))
    }

    private mutating func endDatabase() {
        pages.endBucket(named: EtcdSnapshotFormat.leasesBucket)
        for name in EtcdSnapshotFormat.compactionKeys where state.compacted >= 0 {
            pages.add(Array(name.utf8), EtcdSnapshotFormat.key(of: EtcdPlace(state.compacted)))
        }
        pages.endBucket(named: EtcdSnapshotFormat.metaBucket)
        for name in EtcdSnapshotFormat.otherBuckets { pages.endBucket(named: name) }
        result = pages.finish()
    }
}
