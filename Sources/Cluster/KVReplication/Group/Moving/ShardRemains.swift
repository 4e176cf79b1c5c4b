package import KVBase
import KVEnvironment
import KVShard
import KVStorage

/// The data from which a recovered cluster rebuilds a shard that none of its groups has.
package struct ShardRemains: Sendable {
    /// The shard's slots.
    let slots: Range<Int>
    /// Whether a split has given the shard these slots.
    let isSplit: Bool
    /// A tablet outside any group, whose slots include the shard's; nil if the shard starts empty.
    let kept: (directory: String, slots: Range<Int>)?

    package init(of shard: ShardID, among ranges: ShardRanges, kept: (directory: String, slots: Range<Int>)?) {
        (slots, isSplit, self.kept) = (ranges.slots(of: shard), ranges.markedSlots(of: shard) != nil, kept)
    }

    /// Writes the shard's new tablet; `completion` runs on a worker.
    ///
    /// `adopt` turns the mark of the kept tablet into that of the new one.
    func write(
        into path: String,
        for group: GroupReplica,
        adopt: @escaping @Sendable (TabletMark) -> TabletMark,
        completion: @escaping @Sendable (Result<TabletMark, StorageError>) -> Void
    ) {
        let (host, openTablet) = (group.host, group.openTablet)
        let (fileSystem, home, identity) = (host.fileSystem, host.home, host.randomness.next())
        host.scanners.submit {
            do {
                guard let kept else {
                    var mark = adopt(TabletMark())
                    mark.slots = isSplit ? slots : nil
                    try Tablet.writeEmpty(as: mark, identity: identity, into: path, fileSystem)
                    return completion(.success(mark))
                }
                let tablet = try openTablet(kept.directory)
                home.execute {
                    var mark = adopt(tablet.mark)
                    if kept.slots != slots { mark.narrow(to: slots, from: kept.slots, under: mark.epoch) }
                    tablet.checkpoint(into: path, as: mark) { made in tablet.close { completion(made) } }
                }
            } catch { completion(.failure(error as? StorageError ?? .closed)) }
        }
    }
}
