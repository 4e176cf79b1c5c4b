/// A request to one etcd keyspace; see docs/design/etcd.md.
package enum EtcdCommand: Equatable, Sendable {
    case step(EtcdStep)
    /// Compacts the history; with `isPhysical`, the reply waits until the old versions are deleted.
    case compact(revision: Int64, isPhysical: Bool)
    /// Grants a lease; if `lease` is 0, the node chooses the id.
    case grant(lease: Int64, seconds: Int64)
    case renew(lease: Int64)
    case revoke(lease: Int64)
    case timeToLive(lease: Int64, withKeys: Bool)
    case leases
    /// One step of an import; `id` is random and not 0, and every step is idempotent.
    case importing(id: Int64, EtcdImportStep)

    // The following commands are internal: nodes issue them, and clients cannot.

    /// Reads the `EtcdState`.
    case state
    /// Reads an `EtcdEventPage`.
    case events(from: Int64, EtcdKeyRange)
    /// Revokes a lease, unless it was renewed after the renewal with this number.
    case expire(lease: Int64, renewal: Int64)
    case collect(EtcdGarbage)
    /// Deletes a range that is too large for a `step`, in one revision; `bytesMax` limits the memory that this takes.
    case deleteMany(EtcdKeyRange, bytesMax: Int64)

    /// Whether the command goes through the log.
    package var isWrite: Bool {
        switch self {
        case .step(let step): step.hasPut || step.hasDelete
        case .timeToLive, .leases, .state, .events: false
        case .compact, .grant, .renew, .revoke, .importing, .expire, .collect, .deleteMany: true
        }
    }

    /// Whether a write adds no data, and so is accepted on a full disk.
    var needsNoRoom: Bool {
        switch self {
        case .step(let step): !step.hasPut
        case .compact, .renew, .revoke, .expire, .collect, .importing(_, .cancel): true
        default: false
        }
    }

    /// Whether the client accepts a stale read, which etcd calls serializable.
    package var isSerializable: Bool {
        guard case .step(let step) = self, !isWrite else { return false }
        return step.hasRange(isSerializable: true) && !step.hasRange(isSerializable: false)
    }
}

/// A step in copying another store into an unused keyspace, which refuses clients meanwhile.
package enum EtcdImportStep: Equatable, Sendable {
    /// Starts the import, and discards any unfinished import with another id.
    case begin
    /// Adds leases and keys; a key's lease must be added in the same step or an earlier one.
    case add(leases: [Lease], keys: [Key])
    /// Opens the keyspace to clients, if it has `keyCount` keys.
    case finish(sourceRevision: Int64, keyCount: Int64)
    /// Discards an unfinished import, whatever its id.
    case cancel

    package struct Lease: Equatable, Sendable {
        package var id: Int64
        package var seconds: Int64

        package init(id: Int64, seconds: Int64) { (self.id, self.seconds) = (id, seconds) }
    }

    package struct Key: Equatable, Sendable {
        package var put: EtcdPut
        package var createRevision: Int64
        package var modRevision: Int64
        package var version: Int64

        package init(_ put: EtcdPut, createRevision: Int64, modRevision: Int64, version: Int64) {
            (self.put, self.createRevision, self.modRevision) = (put, createRevision, modRevision)
            self.version = version
        }
    }
}
