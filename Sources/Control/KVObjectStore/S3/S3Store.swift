import CCipher
import KVBase

/// Keeps objects below a prefix of an S3 bucket.
struct S3Store: ObjectStore {
    private static let deletionCountMax = 1000

    private let client: S3Client
    private let prefix: String
    let location: String

    init(_ client: S3Client) {
        self.client = client
        prefix = client.address.location.prefix
        location = client.address.location.description
    }

    func prepare() async throws(ObjectStoreError) { _ = try await list(prefix: "", after: nil, countMax: 1) }

    func put(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError) {
        try ObjectName.check(name)
        try await translating { try await write(name, bytes) }
    }

    func putIfAbsent(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError) {
        try ObjectName.check(name)
        try await translating {
            // Some servers ignore the condition, and would replace the object.
            guard try await !exists(name) else { throw ObjectStoreError.exists(name, in: location) }
            do {
                try await write(name, bytes, headers: ["if-none-match": "*"])
            } catch let failure as S3Client.Failure where failure.last.isUnsupported {
                try await write(name, bytes)
            } catch let failure as S3Client.Failure where failure.error.kind == .exists {
                // The object may come from this call's own attempt, whose answer was lost.
                guard failure.followsLostAttempt, try await get(name) == bytes else {
                    throw ObjectStoreError.exists(name, in: location)
                }
            }
        }
    }

    func upload(_ name: String, from next: () async throws -> [UInt8]?) async throws {
        try ObjectName.check(name)
        var upload = S3Upload(client, key: prefix + name, action: "write \(location)/\(name)")
        do {
            while let piece = try await next() { try await upload.append(piece) }
            if let bytes = upload.unsentObject { try await write(name, bytes) } else { try await upload.complete() }
        } catch {
            await upload.abort()
            throw (error as? S3Client.Failure)?.error ?? error
        }
    }

    func download(_ name: String, to receive: ([UInt8]) async throws -> Void) async throws {
        try ObjectName.check(name)
        do {
            try await client.download(prefix + name, to: "read \(location)/\(name)", receive)
        } catch let failure as S3Client.Failure {
            throw failure.error.kind == .notFound ? .notFound(name, in: location) : failure.error
        }
    }

    func checkReadable(_ name: String) async throws(ObjectStoreError) {
        try ObjectName.check(name)
        try await translating {
            guard try await exists(name) else { throw ObjectStoreError.notFound(name, in: location) }
        }
    }

    func list(prefix wanted: String, after start: String?, countMax: Int) async throws(ObjectStoreError) -> ObjectPage {
        try ObjectName.check(prefix: wanted)
        var listing = S3Listing(root: prefix, prefix: wanted, start: start, countMax: countMax, location: location)
        try await translating {
            while let request = listing.request {
                try await listing.add(client.send(request, to: "list \(location)").document)
            }
        }
        return listing.page
    }

    func delete(_ names: [String]) async throws(ObjectStoreError) {
        for name in names { try ObjectName.check(name) }
        try await translating {
            for start in stride(from: 0, to: names.count, by: Self.deletionCountMax) {
                let keys = names[start...].prefix(Self.deletionCountMax).map { prefix + $0 }
                // Delete the remaining keys one by one, which gives each the usual retries and error messages.
                for key in try await deleteTogether(keys) {
                    do {
                        try await client.send(
                            S3Request(method: "DELETE", key: key),
                            to: "delete s3://\(client.address.location.bucket)/\(key)"
                        )
                    } catch let failure as S3Client.Failure where failure.error.kind == .notFound {}
                }
            }
        }
    }

    func removeAbandonedUploads(
        olderThan age: Duration,
        where isOwn: (String) -> Bool
    ) async throws(ObjectStoreError) -> Int {
        var count = 0
        try await translating { count = try await S3Upload.abortAll(client, olderThan: age, where: isOwn) }
        return count
    }

    private func write(_ name: String, _ bytes: [UInt8], headers: [String: String] = [:]) async throws {
        let request = S3Request(method: "PUT", key: prefix + name, headers: headers, body: bytes)
        _ = try await client.store(request, to: "write \(location)/\(name)")
    }

    /// Asks for the first byte, because the answer to HEAD has no body that could explain an error.
    private func exists(_ name: String) async throws -> Bool {
        do {
            let request = S3Request(method: "GET", key: prefix + name, headers: ["range": "bytes=0-0"])
            try await client.send(request, to: "read \(location)/\(name)")
            return true
        } catch let failure as S3Client.Failure where failure.error.kind == .notFound || failure.last.status == 416 {
            // An empty object has no first byte.
            return failure.last.status == 416
        }
    }

    /// Deletes the keys in one request, and returns those that were not deleted.
    private func deleteTogether(_ keys: [String]) async throws -> [String] {
        let objects = keys.map { "<Object>\(S3Document.element("Key", $0))</Object>" }.joined()
        var request = S3Request(method: "POST", query: ["delete": ""], answer: "DeleteResult")
        request.body = Array("<Delete><Quiet>true</Quiet>\(objects)</Delete>".utf8)
        request.addChecksum()
        do {
            let errors = try await client.send(request, to: "delete from \(location)").document?.all("Error") ?? []
            let failed = Set(errors.map { $0["Key"] })
            return failed.isSubset(of: keys) ? keys.filter(failed.contains) : keys
        } catch let failure as S3Client.Failure where failure.last.isUnsupported || failure.last.status == 405 {
            return keys
        }
    }

    private func translating(_ body: () async throws -> Void) async throws(ObjectStoreError) {
        do { try await body() } catch { throw (error as? S3Client.Failure)?.error ?? ObjectStoreError(error) }
    }
}

extension S3Client {
    /// Writes an object or a part, and returns the entity tag with which S3 confirms it.
    func store(_ request: S3Request, to action: String) async throws -> String {
        var request = request
        request.addChecksum()
        guard let tag = try await send(request, to: action).entityTag else {
            throw ObjectStoreError(
                .invalid,
                "cannot \(action): the answer has no ETag; check that --s3-endpoint names an S3 server"
            )
        }
        return tag
    }
}

extension S3Request {
    /// Adds the checksum that S3 requires for deleting many objects, and for writing to a bucket with Object Lock.
    fileprivate mutating func addChecksum() {
        var digest = [UInt8](repeating: 0, count: Int(KV_MD5_BYTES))
        kv_md5(body, body.count, &digest)
        headers["content-md5"] = Base64.encode(digest)
    }
}
