import FoundationEssentials

/// One page of a value's elements.
public struct ValuePage: Sendable, Equatable {
    /// The type of the value.
    public var type: KeyType
    /// The number of elements in the whole value.
    public var count: UInt64
    /// The key's version when the page was read.
    public var version: UInt64
    /// When the key expires, in milliseconds since 1970; 0 for never.
    public var expiresAt: UInt64
    /// The page's elements, which are ordered only for lists and streams.
    ///
    /// A page can be empty even if more pages follow.
    public var elements: [ValueElement]
    /// Where the next page starts; nil after the last page.
    public var cursor: String?
}

extension KVClient {
    /// Reads one page of a value of any type; returns nil if the key does not exist.
    ///
    /// Pass a page's `cursor` to get the next page. A page has about `size` elements (1 to 10,000), and ends after
    /// about 1 MiB. A field or member that exists during the whole iteration is returned exactly once. Pages of a list
    /// or a stream are consistent only if they have the same `version`. A string of any length is one page.
    ///
    /// The request goes over HTTP, so the client needs HTTP endpoints.
    /// - Throws: `ClientError`.
    public func page(
        of key: some BytesConvertible,
        cursor: String? = nil,
        size: Int = 1000,
        consistency: Consistency = .linearizable
    ) async throws(ClientError) -> ValuePage? {
        guard (1...10_000).contains(size) else {
            throw .invalidArgument("invalid page size \(size); expected 1 to 10000 elements")
        }
        do { return try await requestPage(of: key.storedBytes, cursor, size, consistency) } catch {
            guard error.mayBeAboutSize, try await row(of: key.storedBytes, keysOnly: true, consistency)?.type == .string
            else { throw error }
            return try await page(ofLongString: key.storedBytes, consistency)
        }
    }

    private func requestPage(
        of key: [UInt8],
        _ cursor: String?,
        _ size: Int,
        _ consistency: Consistency
    ) async throws(ClientError) -> ValuePage? {
        // The key goes into the query, because a URL path cannot represent every key.
        var path = "/v1/collections?key=\(HTTPAccess.percentEncoded(key))&limit=\(size)"
        if let cursor { path += "&cursor=\(HTTPAccess.percentEncoded(Array(cursor.utf8)))" }
        if consistency != .linearizable { path += "&consistency=\(consistency.rawValue)" }
        let answer = try await http.read(path)
        guard answer.status == 200 else {
            let message = HTTPAccess.message(answer)
            if answer.status == 404, message.hasPrefix("key_not_found") { return nil }
            throw .httpStatus(answer.status, message: message)
        }
        do {
            return try JSONDecoder().decode(PageBody.self, from: Data(answer.body)).page
        } catch {
            throw .protocolViolation("cannot parse the page of a collection: \(error)")
        }
    }

    /// Reads only the stored pages of a long string.
    ///
    /// Returns nil if `page(ofLongString:)` must read it instead: it is dense, or it has changed.
    package func sparseString(
        of key: [UInt8],
        _ consistency: Consistency
    ) async throws(ClientError) -> (string: SparseString, expiresAt: UInt64)? {
        let path =
            "/v1/collections?key=\(HTTPAccess.percentEncoded(key))&sparse=true&consistency=\(consistency.rawValue)"
        var (string, cursor, version) = (SparseString(), UInt64(0), JSONMember?.none)
        while true {
            let answer = try await http.read("\(path)&cursor=\(cursor)")
            guard answer.status == 200, let page = try? JSONMember.all(in: answer.body[...]),
                cursor == 0 || page["version"] == version, let length = string.appendRanges(of: page)
            else { return nil }
            func number(_ name: String) -> UInt64? {
                page[name].flatMap { UInt64(String(decoding: $0.bytes, as: UTF8.self)) }
            }
            guard let next = number("cursor") else {
                string.extend(to: length)
                return (string, number("expiresAt") ?? 0)
            }
            // One GET is faster for a string that has this much data.
            let canGet = !configuration.endpoints.isEmpty || HTTPAccess.canBePath(key)
            guard next > cursor, string.byteCount < length / 16 || !canGet else { return nil }
            (cursor, version) = (next, page["version"])
        }
    }

    /// The source of an import has only HTTP endpoints.
    private func wholeString(of key: [UInt8], _ consistency: Consistency) async throws(ClientError) -> [UInt8]? {
        guard configuration.endpoints.isEmpty else { return try await get(key, consistency: consistency) }
        if HTTPAccess.canBePath(key) { return try await http.get(key, consistency) }
        guard let (string, _) = try await sparseString(of: key, consistency) else {
            let problem = "cannot read the long string \(escapedText(key)) over HTTP"
            throw .unavailable("\(problem); stop its writers, and try again")
        }
        return string.whole
    }

    /// Reads a string that is too long for JSON, together with its version and expiry.
    ///
    /// GET returns neither, so the key is listed before and after. If the key keeps changing, the value is whole but
    /// may be older than the metadata.
    package func page(ofLongString key: [UInt8], _ consistency: Consistency) async throws(ClientError) -> ValuePage? {
        var (listed, attemptsLeft) = (try await row(of: key, keysOnly: true, consistency), 3)
        while let before = listed {
            guard before.type == .string else { return try await requestPage(of: key, nil, 1000, consistency) }
            let value: [UInt8]?
            do { value = try await wholeString(of: key, consistency) } catch {
                guard error.isWrongType else { throw error }
                value = nil
            }
            (listed, attemptsLeft) = (try await row(of: key, keysOnly: true, consistency), attemptsLeft - 1)
            if let value, let after = listed, after.type == .string,
                after.version == before.version || attemptsLeft == 0
            {
                let elements = [ValueElement(value)]
                return ValuePage(
                    type: .string,
                    count: 1,
                    version: after.version,
                    expiresAt: after.expiresAt,
                    elements: elements
                )
            }
            guard attemptsLeft > 0 else { throw .unavailable("the key kept changing while it was read; try again") }
        }
        return nil
    }
}

extension ClientError {
    /// Whether the node or the client may have refused a response as too large.
    fileprivate var mayBeAboutSize: Bool {
        switch self {
        case .httpStatus(413, _), .protocolViolation: true
        default: false
        }
    }
}

/// The JSON of `GET /v1/collections`.
private struct PageBody: Decodable {
    private struct Item: Decodable {
        var element: ValueElement

        init(from decoder: any Decoder) throws {
            let container = try decoder.container(keyedBy: MemberName.self)
            element = ValueElement(Array(try container.decode(Data.self, forKey: MemberName("member"))))
            element.value = Array(try container.decodeIfPresent(Data.self, forKey: MemberName("value")) ?? Data())
            element.score = try container.decodeIfPresent(Score.self, forKey: MemberName("score"))?.number ?? 0
            element.expiresAt = try container.decodeIfPresent(UInt64.self, forKey: MemberName("expiresAt")) ?? 0
        }
    }

    /// A number, or the text `inf` or `-inf`.
    private struct Score: Decodable {
        let number: Double

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            do {
                number = try container.decode(Double.self)
            } catch {
                guard let infinite = Double(try container.decode(String.self)) else { throw error }
                number = infinite
            }
        }
    }

    let page: ValuePage

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: MemberName.self)
        page = ValuePage(
            type: try container.keyType(),
            count: container.number("count"),
            version: container.number("version"),
            expiresAt: container.number("expiresAt"),
            elements: try container.decode([Item].self, forKey: MemberName("elements")).map(\.element),
            cursor: container.text("cursor")
        )
    }
}

extension KeyedDecodingContainer<MemberName> {
    /// Decodes the field `type`, which defaults to `string`.
    ///
    /// An unknown type is an error, because its value would look like an empty string.
    func keyType() throws -> KeyType {
        guard contains(MemberName("type")) else { return .string }
        let name = try decode(String.self, forKey: MemberName("type"))
        guard let type = KeyType(rawValue: name) else {
            throw ClientError.protocolViolation(KeyType.fault(ofUnknown: name))
        }
        return type
    }
}

extension KeyType {
    static func fault(ofUnknown name: String) -> String { "a key has the unknown type '\(name)'; upgrade this client" }
}
