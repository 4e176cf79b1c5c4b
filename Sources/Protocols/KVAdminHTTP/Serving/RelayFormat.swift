import KVBase

// An admin request that one node forwards to another. See docs/formats/peer-call.md.

struct RelayedRequest: Equatable {
    var method: String
    /// The path and the query.
    var target: String
    /// The user that the forwarding node authenticated; empty if that node requires no login.
    var user: String
    /// The version of the user's credentials on the forwarding node.
    var credentialVersion: UInt64 = 0
    var address: String
    var requestID: String
    var body: [UInt8]

    var encoded: [UInt8] { joined([method, target, user, String(credentialVersion), address, requestID], body) }
}

extension RelayedRequest {
    init(decoding bytes: [UInt8]) throws(DecodingError) {
        let (texts, body) = try split(bytes, textCount: 6)
        guard let version = UInt64(texts[3]) else { throw .invalid(offset: 0, what: "the credential version") }
        self.init(
            method: texts[0],
            target: texts[1],
            user: texts[2],
            credentialVersion: version,
            address: texts[4],
            requestID: texts[5],
            body: body
        )
    }
}

struct RelayedResponse: Equatable {
    var status: Int
    /// The media type of the body; empty if there is no body.
    var contentType: String
    var body: [UInt8]

    var encoded: [UInt8] { joined([String(status), contentType], body) }
}

extension RelayedResponse {
    init(decoding bytes: [UInt8]) throws(DecodingError) {
        let (texts, body) = try split(bytes, textCount: 2)
        guard let status = Int(texts[0]), (200..<600).contains(status) else {
            throw .invalid(offset: 0, what: "the HTTP status")
        }
        self.init(status: status, contentType: texts[1], body: body)
    }
}

private func joined(_ texts: [String], _ body: [UInt8]) -> [UInt8] {
    var bytes: [UInt8] = []
    for text in texts { bytes.append(lengthPrefixed: Array(text.utf8)) }
    return bytes + body
}

private func split(_ bytes: [UInt8], textCount: Int) throws(DecodingError) -> ([String], [UInt8]) {
    try bytes.withUnsafeBufferPointer { buffer throws(DecodingError) in
        var reader = ByteReader(UnsafeRawBufferPointer(buffer))
        var texts: [String] = []
        for _ in 0..<textCount { texts.append(String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)) }
        return (texts, Array(bytes[reader.offset...]))
    }
}
