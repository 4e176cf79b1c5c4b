import Synchronization

/// Bounds the size that a tablet's rows have before compression, without reading them.
package struct TabletSizeBound: Sendable {
    fileprivate let version: Version
    fileprivate let memtableBytes: Int

    /// Includes overwritten and deleted rows; call it on a worker, because it may open tables.
    package func bytesMax() throws(StorageError) -> UInt64 {
        var bytes = UInt64(memtableBytes)
        for level in version.levels {
            for file in level.files {
                let properties = try file.openReader().properties
                bytes &+= properties.rawKeyBytes &+ properties.rawValueBytes &+ file.metadata.valueBytes
            }
        }
        return bytes
    }
}

extension Tablet {
    /// The bound for the present rows; read it between writes.
    package var sizeBound: TabletSizeBound {
        let (version, sealedBytes) = background.withLock { ($0.version, $0.sealed.reduce(0) { $0 + $1.used }) }
        return TabletSizeBound(version: version, memtableBytes: sealedBytes + activeBytes.load(ordering: .relaxed))
    }
}
