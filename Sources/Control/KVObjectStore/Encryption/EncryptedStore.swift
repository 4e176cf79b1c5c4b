/// Encrypts the objects of another store; their names stay readable.
///
/// Without a key, it passes objects through unchanged, and refuses to read encrypted ones.
package struct EncryptedStore: ObjectStore {
    private let base: any ObjectStore
    private let key: EncryptionKey?

    package init(_ base: any ObjectStore, key: EncryptionKey?) {
        self.base = base
        self.key = key
    }

    package var location: String { base.location }

    package func prepare() async throws(ObjectStoreError) { try await base.prepare() }

    package func put(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError) {
        try await base.put(name, sealed(name, bytes))
    }

    package func putIfAbsent(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError) {
        try await base.putIfAbsent(name, sealed(name, bytes))
    }

    package func upload(_ name: String, from next: () async throws -> [UInt8]?) async throws {
        guard var sealer = sealer(name) else { return try await base.upload(name, from: next) }
        var isDone = false
        try await base.upload(name) {
            if isDone { return nil }
            let piece = try await next()
            isDone = piece == nil
            return try sealer.seal(piece ?? [], isLast: isDone)
        }
    }

    package func download(_ name: String, to receive: ([UInt8]) async throws -> Void) async throws {
        guard let key else { return try await downloadPlain(name, to: receive) }
        var unsealer = Unsealer(name, in: location, key: key)
        try await base.download(name) { piece in
            let plain = try unsealer.open(piece, isLast: false)
            if !plain.isEmpty { try await receive(plain) }
        }
        let rest = try unsealer.open([], isLast: true)
        if !rest.isEmpty { try await receive(rest) }
    }

    package func checkReadable(_ name: String) async throws(ObjectStoreError) { try await base.checkReadable(name) }

    package func list(prefix: String, after start: String?, countMax: Int) async throws(ObjectStoreError) -> ObjectPage
    {
        let page = try await base.list(prefix: prefix, after: start, countMax: countMax)
        return ObjectPage(objects: page.objects.map(withPlainSize), isTruncated: page.isTruncated)
    }

    package func delete(_ names: [String]) async throws(ObjectStoreError) { try await base.delete(names) }

    package func removeAbandonedUploads(
        olderThan age: Duration,
        where isOwn: (String) -> Bool
    ) async throws(ObjectStoreError) -> Int {
        try await base.removeAbandonedUploads(olderThan: age, where: isOwn)
    }

    private func sealer(_ name: String) -> Sealer? {
        key.map { Sealer(name, key: $0, salt: (0..<SealFormat.saltSize).map { _ in .random(in: 0 ... .max) }) }
    }

    private func sealed(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> [UInt8] {
        guard var sealer = sealer(name) else { return bytes }
        return try sealer.seal(bytes, isLast: true)
    }

    private func withPlainSize(_ object: StoredObject) -> StoredObject {
        var object = object
        if key != nil { object.size = SealFormat.plainSize(ofSealed: object.size) }
        return object
    }

    private func downloadPlain(_ name: String, to receive: ([UInt8]) async throws -> Void) async throws {
        // The first bytes are held back until they show that the object is not encrypted.
        var head: [UInt8]? = []
        try await base.download(name) { piece in
            guard let start = head.map({ $0 + piece }) else { return try await receive(piece) }
            guard !start.starts(with: SealFormat.magic) else {
                throw ObjectStoreError(
                    .missingKey,
                    "\(location)/\(name) is encrypted; \(ObjectStoreError.KeyRemedy.give.rawValue)"
                )
            }
            head = start.count < SealFormat.magic.count ? start : nil
            if head == nil { try await receive(start) }
        }
        if let head, !head.isEmpty { try await receive(head) }
    }
}
