import KVBase
import KVDigest

/// A request before it is addressed and signed.
struct S3Request: Sendable {
    var method: String
    /// Nil for a request on the bucket.
    var key: String?
    var query: [String: String] = [:]
    /// The names are lowercase.
    var headers: [String: String] = [:]
    var body: [UInt8] = []
    /// The root element that a successful answer must have; nil if its body does not matter.
    var answer: String?
    /// Replaces the timeout that follows from the size of the body.
    var timeout: Duration?
}

/// A request with AWS's Signature Version 4.
struct SignedRequest: Sendable {
    let method: String
    /// The escaped path and query.
    let target: String
    let headers: [String: String]
    let body: [UInt8]

    init(_ request: S3Request, host: String, path: String, region: String, time: Int, credentials: S3Credentials) {
        method = request.method
        body = request.body
        let stamp = S3Time.stamp(time)
        let bodyHash = Digest.sha256(body).hexText
        var headers = request.headers
        headers["host"] = host
        headers["x-amz-date"] = stamp
        headers["x-amz-content-sha256"] = bodyHash
        headers["x-amz-security-token"] = credentials.sessionToken

        let path = Self.escaped(path, keeping: "-._~/")
        let query = request.query.ordered { $0.key < $1.key }
            .map { "\($0.key)=\(Self.escaped($0.value, keeping: "-._~"))" }.joined(separator: "&")
        target = query.isEmpty ? path : "\(path)?\(query)"

        let ordered = headers.ordered { $0.key < $1.key }
        let names = ordered.map(\.key).joined(separator: ";")
        let canonical = [method, path, query, ordered.map { "\($0.key):\($0.value)\n" }.joined(), names, bodyHash]
        let scope = [String(stamp.prefix(8)), region, "s3", "aws4_request"]
        let text = [
            "AWS4-HMAC-SHA256", stamp, scope.joined(separator: "/"),
            Digest.sha256(Array(canonical.joined(separator: "\n").utf8)).hexText,
        ]
        let key = scope.reduce(Array("AWS4\(credentials.secret)".utf8)) { Digest.hmac(Array($1.utf8), key: $0) }
        let signature = Digest.hmac(Array(text.joined(separator: "\n").utf8), key: key).hexText
        headers["authorization"] =
            "AWS4-HMAC-SHA256 Credential=\(credentials.keyID)/\(text[2]), SignedHeaders=\(names), Signature=\(signature)"
        self.headers = headers
    }

    private static func escaped(_ text: String, keeping kept: String) -> String {
        text.utf8.map {
            $0.isLetterOrDigit || kept.utf8.contains($0) ? String(Unicode.Scalar($0)) : "%" + [$0].hexText.uppercased()
        }.joined()
    }
}
