package import KVBase
import KVDigest
package import KVEtcd

/// Turns the rows of a keyspace into etcd's snapshot file, piece by piece.
///
/// The file begins with its size and the number of its root page. The writer therefore lays the file out twice: first
/// to measure it, and then to hand it out. It needs no temporary file, and its memory is bounded by the largest value.
package struct EtcdSnapshotWriter {
    /// Measuring sends nothing, so one call may do the work of this many pieces.
    private static let measuredPiecesMax = 8

    private let start: SnapshotPass
    private let pieceBytes: Int
    private var pass: SnapshotPass
    /// The outcome of the first pass.
    private var measured: BoltMeta?
    private var digest = SHA256Stream()
    private var databaseBytesLeft = 0

    /// Prepares a snapshot of `rows`, which must not change while the writer is in use.
    ///
    /// - Throws: `EtcdRefusal.importRunning`, the errors of the row source, or a `DecodingError`.
    package init(_ rows: any EtcdRowSource, slot: Slot, pieceBytes: Int = 1 << 20, pageBytes: Int = 4_096) throws {
        let state = try EtcdView(rows, slot: slot).state
        guard !state.isImporting else { throw EtcdRefusal.importRunning }
        start = SnapshotPass(rows, EtcdRowFormat(slot), state, pageBytes: pageBytes)
        (pass, self.pieceBytes) = (start, pieceBytes)
    }

    /// Does a bounded amount of work, and returns the next piece; as in etcd, the last piece is the hash alone.
    ///
    /// - Throws: the errors of the row source, or a `DecodingError`. The writer must then be discarded.
    package mutating func next() throws -> EtcdSnapshotPiece {
        var piece = EtcdSnapshotPiece()
        piece.revision = start.state.revision
        guard let measured else {
            try measure()
            return piece
        }
        try pass.advance(toOutputBytes: pieceBytes)
        guard databaseBytesLeft > 0 else {
            guard pass.result == measured else { throw Self.rowsChanged }
            piece.bytes = digest.finish()
            return piece
        }
        piece.bytes = Array(pass.pages.output.prefix(min(pieceBytes, databaseBytesLeft)))
        guard !piece.bytes.isEmpty else { throw Self.rowsChanged }
        pass.pages.output.removeFirst(piece.bytes.count)
        digest.add(piece.bytes)
        databaseBytesLeft -= piece.bytes.count
        piece.bytesLeft = databaseBytesLeft + EtcdSnapshotFormat.hashBytes
        return piece
    }

    private static let rowsChanged = DecodingError.invalid(offset: 0, what: "rows that differ between two reads")

    private mutating func measure() throws {
        for _ in 0..<Self.measuredPiecesMax where pass.result == nil {
            try pass.advance(toOutputBytes: pieceBytes)
            pass.pages.output.removeAll(keepingCapacity: true)
        }
        guard let meta = pass.result else { return }
        (measured, pass, databaseBytesLeft) = (meta, start, Int(meta.pageCount) * meta.pageBytes)
        pass.pages.output = BoltWriter.firstPages(meta)
    }
}
