import KVEtcd
import KVFakeService

@testable import KVEtcdSnapshot

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

extension MemoryEtcdRows {
    /// The pieces that have bytes.
    func pieces(pieceBytes: Int = 1 << 20, pageBytes: Int = 1_024) throws -> [EtcdSnapshotPiece] {
        var writer = try EtcdSnapshotWriter(self, slot: Self.slot, pieceBytes: pieceBytes, pageBytes: pageBytes)
        var pieces: [EtcdSnapshotPiece] = []
        while pieces.last?.isLast != true {
            let piece = try writer.next().encoded.withUnsafeBytes(EtcdSnapshotPiece.init)
            if !piece.bytes.isEmpty { pieces.append(piece) }
        }
        return pieces
    }

    func file() throws -> [UInt8] { try pieces().flatMap(\.bytes) }
}

extension EtcdSnapshotReader {
    func allKeys() throws -> [EtcdImportStep.Key] {
        var (cursor, all) = (try keys(), [EtcdImportStep.Key]())
        while let key = try cursor.next() { all.append(key) }
        return all
    }

    func allLeases() throws -> [Int64: Int64] {
        var all: [Int64: Int64] = [:]
        try forEachLease { all[$0.id] = $0.seconds }
        return all
    }
}

/// A database without a hash, with pages of 1 KiB and these buckets.
func database(_ buckets: KeyValuePairs<String, [(key: [UInt8], value: [UInt8])]>) -> [UInt8] {
    var writer = BoltWriter(pageBytes: 1_024, keyBytesMax: 18)
    for (name, elements) in buckets {
        for (key, value) in elements { writer.add(key, value) }
        writer.endBucket(named: name)
    }
    return BoltWriter.firstPages(writer.finish()) + writer.output
}
