import Glibc

/// Reads and writes whole files in pieces, without blocking the calling task.
struct FileTransfer: Sendable {
    private let queue: BlockingQueue
    private let explain: @Sendable (SystemFailure) -> ObjectStoreError

    /// Prepares the calls of one operation; `explain` runs on the queue, so it may look at the file system.
    init(in folder: String, explain: @escaping @Sendable (SystemFailure) -> ObjectStoreError) {
        queue = BlockingQueue(for: folder)
        self.explain = explain
    }

    /// Prepares calls on a file of this host, as opposed to an object.
    init(local path: String) {
        self.init(in: SystemCalls.parent(of: path)) {
            let remedy =
                $0.code == ENOSPC || $0.code == EDQUOT ? "free some space" : "check the path and its permissions"
            return ObjectStoreError(.localFile, "\($0.text); \(remedy)")
        }
    }

    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws(ObjectStoreError) -> Value {
        try await queue.run { [explain] in
            do {
                return try body()
            } catch let failure as SystemFailure {
                throw explain(failure)
            }
        }
    }

    /// Opens a file, and gives `body` a function that returns the next piece, or nil at the end.
    func read(_ path: String, _ body: (_ next: () async throws -> [UInt8]?) async throws -> Void) async throws {
        let file = OpenFile(path)
        let close: @Sendable () -> Void = { file.close() }
        try await finishing(with: close) {
            try await run { try file.openForReading() }
            try await body {
                let piece = try await run { try file.read() }
                return piece.isEmpty ? nil : piece
            }
        }
    }

    /// Writes the pieces of `body` to a temporary file, syncs it, and lets `publish` give it its name.
    func write(
        through temporary: String,
        publish: @escaping @Sendable () throws -> Void,
        _ body: (_ append: ([UInt8]) async throws -> Void) async throws -> Void
    ) async throws {
        let file = OpenFile(temporary)
        let discard: @Sendable () -> Void = {
            file.close()
            unlink(temporary)
        }
        try await finishing(with: discard) {
            try await run { try file.create() }
            try await body { piece in try await run { try file.write(piece) } }
            try await run { try file.syncAndClose() }
            try await run(publish)
        }
    }

    private func finishing(with cleanUp: @escaping @Sendable () -> Void, _ body: () async throws -> Void) async throws {
        var failure: (any Error)?
        do { try await body() } catch { failure = error }
        await queue.cleanUp(cleanUp)
        if let failure { throw failure }
    }

    /// Reads a file of keys, credentials or certificates, which may be a pipe.
    static func readSettings(_ path: String) async throws(ObjectStoreError) -> (bytes: [UInt8], isRegular: Bool) {
        try await FileTransfer(local: path).run {
            let file = OpenFile(path)
            defer { file.close() }
            try file.openForReading()
            let bytes = try file.read()
            guard bytes.count < OpenFile.pieceSize else {
                throw ObjectStoreError(.invalid, "\(path) is too large for a key, credentials or a CA; check the path")
            }
            return (bytes, try SystemCalls.status(of: path)?.isRegular == true)
        }
    }
}
