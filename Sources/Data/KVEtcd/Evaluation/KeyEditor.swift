/// Stages the rows for the changes of one revision; the first change increments the keyspace's revision.
final class KeyEditor {
    private let view: EtcdView
    private let rows: StagedEtcdRows
    private var changeCount: UInt32 = 0

    init(_ view: EtcdView, _ rows: StagedEtcdRows) { (self.view, self.rows) = (view, rows) }

    func put(_ key: [UInt8], _ value: ArraySlice<UInt8>, lease: Int64, replacing previous: EtcdHead?) throws {
        var head = EtcdHead(place: try nextPlace(), lease: lease, valueBytes: value.count)
        head.createRevision = previous?.createRevision ?? head.place.revision
        head.version = (previous?.version ?? 0) + 1
        try stage(EtcdChange(key: key, head: head, previous: previous), value, at: head.place)
    }

    func delete(_ key: [UInt8], _ previous: EtcdHead) throws {
        try stage(EtcdChange(key: key, previous: previous), [], at: nextPlace())
    }

    private func nextPlace() throws(EtcdRefusal) -> EtcdPlace {
        guard changeCount < EtcdLimits.changesMax else { throw .transactionTooLarge }
        if view.plantedBugs.contains(.revisionPerKey) { changeCount = 0 }
        if changeCount == 0 { view.state.revision += 1 }
        changeCount += 1
        return EtcdPlace(view.state.revision, changeCount - 1)
    }

    func stage(_ change: EtcdChange, _ value: ArraySlice<UInt8>, at place: EtcdPlace) throws {
        let (key, format) = (change.key, view.format)
        guard !key.isEmpty else { throw EtcdRefusal.emptyKey }
        guard key.count <= EtcdLimits.keyBytesMax else { throw EtcdRefusal.keyTooLong }
        rows.write(format.change(place), change.encoded(value: value))
        rows.write(format.live(key), change.head?.encoded)
        view.state.storedBytes += Int64(key.count + value.count)
        if change.head != nil {
            view.state.keyCount += 1
            view.state.liveBytes += Int64(key.count + value.count)
        }
        if let previous = change.previous {
            view.state.keyCount -= 1
            view.state.liveBytes -= Int64(key.count + previous.valueBytes)
            // Keep the old version only if an earlier revision wrote it. No read can see a version that was written and
            // replaced within one revision.
            if previous.place.revision < place.revision {
                rows.write(format.old(key, end: place.revision), previous.encoded)
            }
        }
        let (oldLease, newLease) = (change.previous?.lease ?? 0, change.head?.lease ?? 0)
        guard oldLease != newLease else { return }
        if change.head == nil || !view.plantedBugs.contains(.putKeepsOldLease) { try count(key, -1, in: oldLease) }
        try count(key, 1, in: newLease)
    }

    private func count(_ key: [UInt8], _ difference: Int64, in id: Int64) throws {
        guard id != 0 else { return }
        guard var lease = try view.lease(id) else { throw EtcdRefusal.leaseNotFound }
        lease.keyCount += difference
        lease.keyBytes += difference * Int64(key.count)
        guard lease.keyCount <= EtcdLimits.changesMax, lease.keyBytes <= EtcdLimits.leaseKeyBytesMax else {
            throw EtcdRefusal.leaseFull
        }
        rows.write(view.format.lease(id), lease.encoded)
        rows.write(view.format.attachment(key, to: id), difference > 0 ? [] : nil)
    }
}
