import Glibc

@testable import KVObjectStore

extension ObjectStore {
    /// Uploads a file, and returns its size.
    @discardableResult
    func upload(_ name: String, fromFile path: String) async throws -> UInt64 {
        var size: UInt64 = 0
        try await FileTransfer(local: path).read(path) { next in
            try await upload(name) {
                guard let piece = try await next() else { return nil }
                size += UInt64(piece.count)
                return piece
            }
        }
        return size
    }

    /// Downloads an object into a file, and returns its size.
    ///
    /// The file appears whole and synced, or not at all. A killed process leaves `PATH.partial`, which the next download
    /// to that path replaces.
    @discardableResult
    func download(_ name: String, toFile path: String) async throws -> UInt64 {
        let temporary = path + ".partial"
        let publish: @Sendable () throws -> Void = {
            try SystemCalls.check("create", path) { rename(temporary, path) }
            try SystemCalls.syncFolder(SystemCalls.parent(of: path))
        }
        var size: UInt64 = 0
        try await FileTransfer(local: path).write(through: temporary, publish: publish) { append in
            try await download(name) { piece in
                try await append(piece)
                size += UInt64(piece.count)
            }
        }
        return size
    }
}
