import Glibc

/// A file that is read or written from start to end, by the calls of one `BlockingQueue`.
// SENDABLE: only the blocks of one serial queue touch the fields.
final class OpenFile: @unchecked Sendable {
    static let pieceSize = 1 << 20
    /// Syncing in small steps keeps a large file from delaying the syncs of a node's log on the same disk.
    private static let unsyncedMax = 8 << 20

    let path: String
    private var descriptor: Int32 = -1
    private var unsynced = 0

    init(_ path: String) { self.path = path }

    func openForReading() throws {
        descriptor = try SystemCalls.check("read", path) { open(path, O_RDONLY | O_CLOEXEC) }
    }

    func create() throws {
        descriptor = try SystemCalls.check("create", path) {
            open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, SystemCalls.fileMode)
        }
    }

    /// Returns the next `countMax` bytes, or fewer at the end of the file.
    func read(countMax: Int = OpenFile.pieceSize) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: countMax) { buffer, filled in
            while filled < countMax {
                // SAFETY: the call writes at most the rest of the buffer.
                let count = try SystemCalls.check("read", path) {
                    Glibc.read(descriptor, buffer.baseAddress?.advanced(by: filled), countMax - filled)
                }
                if count == 0 { break }
                filled += count
            }
        }
    }

    func write(_ bytes: [UInt8]) throws {
        var written = 0
        while written < bytes.count {
            written += try SystemCalls.check("write", path) {
                bytes[written...].withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            }
        }
        unsynced += written
        guard unsynced >= Self.unsyncedMax else { return }
        try SystemCalls.check("sync", path) { fdatasync(descriptor) }
        unsynced = 0
    }

    /// Makes the written bytes durable; NFS may report a full disk only here.
    func syncAndClose() throws {
        try SystemCalls.check("sync", path) { fsync(descriptor) }
        defer { descriptor = -1 }
        guard Glibc.close(descriptor) == 0 || errno == EINTR else { throw SystemFailure("write", path) }
    }

    func close() {
        if descriptor >= 0 { Glibc.close(descriptor) }
        descriptor = -1
    }
}
