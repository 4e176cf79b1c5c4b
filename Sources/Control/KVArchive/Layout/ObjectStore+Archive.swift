import KVBackup
import KVBase
import KVObjectStore

// Reading and writing objects whose names state their size and checksum.

extension ObjectStore {
    @discardableResult
    func store(_ bytes: [UInt8], as content: ArchiveName.Content, _ stamp: Stamp) async throws -> ArchiveName {
        let name = ArchiveName(stamp, content, of: bytes)
        try await put(name.description, bytes)
        return name
    }

    /// Passes an object's pieces to `receive`; they are valid only if the call returns.
    func read(_ name: ArchiveName, to receive: ([UInt8]) async throws -> Void) async throws {
        var (size, checksum): (UInt64, UInt32) = (0, 0)
        let damage = ObjectStoreError.damaged(name.description, in: location, "it does not match its checksum")
        do {
            try await download(name.description) { piece in
                (size, checksum) = (size + UInt64(piece.count), CRC32C.checksum(piece, seed: checksum))
                guard size <= name.size else { throw damage }
                try await receive(piece)
            }
        } catch let error as ObjectStoreError where error.kind == .refused {
            guard try await isUnreadable(name) else { throw error }
            throw ObjectStoreError(.unreadable, error.description)
        }
        guard size == name.size, checksum == name.checksum else { throw damage }
    }

    func read(_ name: ArchiveName) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        try await read(name) { bytes += $0 }
        return bytes
    }

    /// Reads a document; nil if it is missing or has a flaw.
    func document<Value: Document>(_ name: ArchiveName) async throws -> Value? {
        do { return try Value(decoding: try await read(name), "\(location)/\(name)") } catch  where error.isLoss {
            return nil
        }
    }

    /// Reads an object to its end, and returns its flaw; a deleted object has none.
    func flaw(of name: ArchiveName, progress: (Int) -> Void = { _ in }) async throws -> Flaw? {
        do { try await read(name) { progress($0.count) } } catch  where error.isLoss { return error.flaw }
        return nil
    }

    /// Whether the storage works, but withholds this object.
    func isUnreadable(_ name: ArchiveName) async throws -> Bool {
        do throws(ObjectStoreError) { try await checkReadable(name.description) } catch {
            if error.isLoss { return error.kind == .unreadable }
            // Wrong credentials would be refused for the owner's object too.
            guard error.kind == .refused, (try? await checkReadable(ArchiveFormat.ownerName)) != nil else {
                throw error
            }
            return true
        }
        return false
    }

    /// Passes the pages of a listing to `body`, until it returns false.
    func forEachPage(
        prefix: String,
        after start: String? = nil,
        _ body: ([StoredObject]) async throws -> Bool
    ) async throws {
        var start = start
        while true {
            let page = try await list(prefix: prefix, after: start, countMax: ObjectPage.countMax)
            guard try await body(page.objects), page.isTruncated else { return }
            start = page.objects.last?.name
        }
    }

    /// Passes the rounds from `first` through `last` to `body`, in order.
    func forEachRound(
        from first: Stamp?,
        through last: Stamp? = nil,
        flaws: ObjectFlaws = ObjectFlaws(),
        _ body: (StoredRound) -> Void
    ) async throws {
        var round: StoredRound?
        try await forEachPage(prefix: ArchiveFormat.logPrefix, after: first?.roundPrefix) { objects in
            for entry in try await flaws.entries(of: objects, in: self) {
                let name = entry.name
                if let last, name.stamp > last { return false }
                if name.stamp != round?.stamp {
                    round.map(body)
                    round = StoredRound(stamp: name.stamp)
                }
                round?.add(name, flaw: entry.flaw)
            }
            return true
        }
        round.map(body)
    }
}

extension Error {
    /// Whether an object is missing or has a flaw, rather than the storage being out of reach.
    ///
    /// Callers have verified the key with the owner's object, so an object that seems to need another key is damaged.
    var isLoss: Bool {
        if let error = self as? BackupError { return error.kind == .damage }
        guard let kind = (self as? ObjectStoreError)?.kind else { return false }
        return [.notFound, .damaged, .unreadable, .wrongKey, .missingKey].contains(kind)
    }

    /// The flaw that a loss reveals; nil if the object is missing.
    var flaw: Flaw? {
        switch (self as? ObjectStoreError)?.kind {
        case .notFound: nil
        case .unreadable: .unreadable
        default: .damaged
        }
    }
}
