import KVEnvironment

/// Writes a file sequentially, in pieces of 256 KiB.
///
/// It starts writeback early to shorten the final sync, because a flush cannot free its memtable until that sync ends.
final class OutputFile {
    static let pieceBytes = 256 * 1024
    /// Writeback is started in pieces of this size.
    private static let writebackBytes: UInt64 = 1 << 20

    let file: any File
    private let pending = GrowBuffer(capacity: OutputFile.pieceBytes + 64 * 1024)
    private var written: UInt64 = 0
    /// The offset up to which writeback has been started.
    private var hastened: UInt64 = 0

    init(_ file: any File) { self.file = file }

    /// The bytes appended so far.
    var offset: UInt64 { written + UInt64(pending.count) }

    func append(_ bytes: ByteView) throws(StorageError) {
        pending.append(bytes)
        if pending.count >= Self.pieceBytes { try writePending() }
    }

    func append(_ bytes: [UInt8]) throws(StorageError) {
        try bytes.withView { (bytes) throws(StorageError) in try append(bytes) }
    }

    /// Overwrites the first bytes of the file.
    func replaceStart(with bytes: [UInt8]) throws(StorageError) {
        try bytes.withView { (bytes) throws(StorageError) in
            guard written > 0 else { return pending.base.copyMemory(from: bytes.base, byteCount: bytes.count) }
            do throws(FileError) { try file.write(bytes.buffer, at: 0) } catch { throw .file(error) }
        }
    }

    /// Returns after everything is on stable storage.
    func synchronize() throws(StorageError) {
        try writePending()
        do throws(FileError) { try file.synchronize() } catch { throw .file(error) }
    }

    private func writePending() throws(StorageError) {
        guard pending.count > 0 else { return }
        do throws(FileError) { try file.write(pending.view.buffer, at: written) } catch { throw .file(error) }
        written += UInt64(pending.count)
        pending.removeAll()
        guard written - hastened >= Self.writebackBytes else { return }
        // Exclude the partly filled last page, because the next write to that page would have to wait for its
        // writeback.
        let end = written & ~4095
        file.startWriteback(hastened..<end)
        hastened = end
    }
}
