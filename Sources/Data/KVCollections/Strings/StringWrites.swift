import KVBase
import KVRequests

/// Writes long values, and stores the parts of uploads.
///
/// An upload is a string in pages under a temporary key. It accepts a part only if no gap arises, so it always holds a
/// prefix of its value, however parts are repeated, delayed or lost.
struct StringWrites {
    private let run: CommandRun

    init(_ run: CommandRun) { self.run = run }

    private var workspace: Workspace { run.workspace }

    /// Runs a put, an append or a set range.
    func write(_ request: Request) throws {
        let key = Bytes(request.key)
        let string = try (request.operation == .put ? nil : run.openString(key)) ?? StoredString(key, workspace)
        let offset = if case .setRange(let offset, _) = request.body { Int(offset) } else { string.length }
        if let reference = request.upload {
            let upload = try openUpload(Bytes(reference.key))
            guard let upload, upload.length == reference.length else { throw ServiceError.uploadLost }
            try write(upload, to: string, at: offset)
            try string.save()
            return workspace.set(upload.key, to: nil)
        }
        let value = request.value ?? .empty
        if request.operation == .put { try string.fill(with: value) } else { try string.write(value, at: offset) }
        try string.save()
    }

    private func write(_ upload: StoredString, to string: StoredString, at offset: Int) throws {
        guard offset > 0 || string.length > 0 else { return try string.takePages(of: upload) }
        try string.reach(offset + upload.length)
        let partBytes = (upload.pageSize ?? .standard).uploadPartBytes
        for start in stride(from: 0, to: upload.length, by: partBytes) {
            try upload.read(start..<min(upload.length, start + partBytes)).withUnsafeBytes {
                try string.write($0, at: offset + start)
            }
        }
    }

    /// Runs the command `upload`.
    func storePart() throws {
        let (key, offset) = (run.arguments[0], try run.integer(1))
        let upload = try openUpload(key) ?? StoredString(key, workspace)
        guard (0...upload.length).contains(offset) else { throw ServiceError.uploadLost }
        try upload.spread(workspace.context.strings ?? .widest)
        try upload.write(run.arguments.view(2), at: offset)
        upload.expiresAt = workspace.context.time + UploadedValue.lifeMilliseconds
        try upload.save()
        run.reply(upload.length)
    }

    private func openUpload(_ key: Bytes) throws -> StoredString? {
        try run.openString(key).flatMap { try $0.hasLostPages() ? nil : $0 }
    }
}
