import KVBase

/// A multipart upload, which starts when the first part is full and holds one part in memory.
struct S3Upload {
    static let markHeader = "x-amz-meta-kv-upload"

    private let client: S3Client
    private let key: String
    private let action: String
    private var id: String?
    private var entityTags: [String] = []
    private var pending: [UInt8] = []
    /// Stored with the object, to recognize it later.
    private let mark = hexadecimal(.random(in: 0 ... .max))

    init(_ client: S3Client, key: String, action: String) {
        self.client = client
        self.key = key
        self.action = action
    }

    /// All bytes, if they are too few for a part.
    var unsentObject: [UInt8]? { id == nil ? pending : nil }

    mutating func append(_ piece: [UInt8]) async throws {
        var rest = piece[...]
        while !rest.isEmpty {
            // Parts have exact sizes, because Cloudflare R2 refuses unequal ones.
            let room = client.limits.size(ofPart: entityTags.count + 1) - pending.count
            pending += rest.prefix(room)
            if rest.count >= room { try await sendPart() }
            rest = rest.dropFirst(room)
        }
    }

    mutating func complete() async throws {
        if !pending.isEmpty { try await sendPart() }
        let parts = entityTags.enumerated().map {
            "<Part><PartNumber>\($0 + 1)</PartNumber>\(S3Document.element("ETag", $1))</Part>"
        }
        let request = S3Request(
            method: "POST",
            key: key,
            query: ["uploadId": id ?? ""],
            headers: ["content-type": "application/xml"],
            body: Array("<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>".utf8),
            answer: "CompleteMultipartUploadResult",
            timeout: client.limits.completionTimeout
        )
        do {
            try await client.send(request, to: action)
        } catch let failure as S3Client.Failure where failure.last.code == "NoSuchUpload" {
            // An attempt whose answer was lost may have completed the upload.
            guard failure.followsLostAttempt, try await isStored() else { throw failure }
        }
    }

    /// Frees the parts if the server answers soon; otherwise `abortAll` frees them later.
    func abort() async {
        guard let id else { return }
        await despiteCancellation(within: client.limits.idleTimeout / 4) { [client, key, action] in
            try await Self.abort(client, key: key, id: id, action: action)
        }
    }

    private mutating func sendPart() async throws {
        if id == nil {
            let request = S3Request(
                method: "POST",
                key: key,
                query: ["uploads": ""],
                headers: [Self.markHeader: mark],
                answer: "InitiateMultipartUploadResult"
            )
            id = try await client.send(request, to: action).document?["UploadId"]
        }
        guard let id, !id.isEmpty else {
            throw ObjectStoreError(.invalid, "cannot \(action): the server gave no upload id; check --s3-endpoint")
        }
        let query = ["uploadId": id, "partNumber": String(entityTags.count + 1)]
        entityTags.append(
            try await client.store(S3Request(method: "PUT", key: key, query: query, body: pending), to: action)
        )
        pending.removeAll(keepingCapacity: true)
    }

    /// Whether the key holds this upload's object, and not an older one.
    private func isStored() async throws -> Bool {
        let request = S3Request(method: "GET", key: key, headers: ["range": "bytes=0-0"])
        do {
            return try await client.send(request, to: action).uploadMark == mark
        } catch let failure as S3Client.Failure where failure.error.kind == .notFound {
            return false
        }
    }

    private static func abort(_ client: S3Client, key: String, id: String, action: String) async throws {
        do {
            try await client.send(S3Request(method: "DELETE", key: key, query: ["uploadId": id]), to: action)
        } catch let failure as S3Client.Failure where failure.last.code == "NoSuchUpload" {}
    }

    /// Finds an upload's age from its first part, because SeaweedFS lists uploads without their times.
    private static func timeOfFirstPart(
        _ client: S3Client,
        key: String,
        id: String,
        action: String
    ) async throws -> String? {
        let request = S3Request(
            method: "GET",
            key: key,
            query: ["uploadId": id, "max-parts": "1"],
            answer: "ListPartsResult"
        )
        do {
            return try await client.send(request, to: action).document?.all("Part").first?["LastModified"]
        } catch let failure as S3Client.Failure where failure.last.code == "NoSuchUpload" {
            return nil
        }
    }

    /// Aborts the caller's own uploads that started more than `age` ago, and returns their number.
    ///
    /// One call looks at up to 100 pages.
    static func abortAll(_ client: S3Client, olderThan age: Duration, where isOwn: (String) -> Bool) async throws -> Int
    {
        let location = client.address.location
        let action = "remove unfinished uploads from \(location)"
        var request = S3Request(method: "GET", answer: "ListMultipartUploadsResult")
        request.query = ["uploads": "", "prefix": location.prefix]
        var count = 0
        for _ in 0..<100 {
            guard let page = try await client.send(request, to: action).document else { break }
            for upload in page.all("Upload") {
                guard let key = upload["Key"], key.hasPrefix(location.prefix), let id = upload["UploadId"],
                    isOwn(String(key.dropFirst(location.prefix.count)))
                else { continue }
                var time = upload["Initiated"]
                if time == nil { time = try await timeOfFirstPart(client, key: key, id: id, action: action) }
                guard let started = time.flatMap(S3Time.seconds(iso:)), .seconds(client.now - started) >= age else {
                    continue
                }
                try await abort(client, key: key, id: id, action: action)
                count += 1
            }
            let previous = request.query
            request.query["key-marker"] = page["NextKeyMarker"]
            request.query["upload-id-marker"] = page["NextUploadIdMarker"]
            guard page["IsTruncated"] == "true", request.query != previous else { break }
        }
        return count
    }
}
