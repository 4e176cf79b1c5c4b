import Glibc

/// The bucket and the prefix of `s3://bucket/prefix`.
struct S3Location: Sendable, CustomStringConvertible {
    let bucket: String
    /// Empty, or ends with a slash.
    let prefix: String

    init(_ text: String) throws(ObjectStoreError) {
        // Do not quote the text in the error, because a URL may contain credentials.
        func refusal(_ reason: String) -> ObjectStoreError {
            ObjectStoreError(.invalid, "the destination is not s3://BUCKET/PREFIX: \(reason)")
        }
        guard let rest = text.dropping("s3://"), rest.first != "/", !rest.isEmpty else {
            throw refusal("write two slashes and then the bucket")
        }
        let parts = rest.split(separator: "/")
        guard !rest.contains("?"), !parts[0].contains(":"), !parts[0].contains("@") else {
            throw refusal("give the server with --s3-endpoint, and credentials with --s3-credentials")
        }
        bucket = String(parts[0])
        guard (3...255).contains(bucket.utf8.count), bucket.utf8.first?.isLetterOrDigit == true,
            bucket.utf8.allSatisfy({ $0.isLetterOrDigit || "-_.".utf8.contains($0) })
        else { throw refusal("a bucket's name has at least three letters, digits, dots or hyphens") }
        prefix = parts.dropFirst().map { $0 + "/" }.joined()
        guard prefix.utf8.count <= 1024 - ObjectName.lengthMax, !parts.contains("."), !parts.contains(".."),
            prefix.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f })
        else { throw refusal("a prefix has at most 512 bytes, no control characters, and no '.' or '..' as a part") }
    }

    var description: String { "s3://\(bucket)/\(prefix)".dropLast().description }
}

/// The scheme, host and port of an S3 server.
struct S3Endpoint: Sendable {
    let scheme: String
    /// The host, and the port unless it is the scheme's own.
    let authority: String
    let isNumeric: Bool

    var url: String { "\(scheme)://\(authority)" }

    /// Reads a URL without a path; the scheme defaults to HTTPS.
    init(_ text: String) throws(ObjectStoreError) {
        let text = text.trimmed.lowercased()
        scheme = text.hasPrefix("http://") ? "http" : "https"
        var rest = Substring(text.dropping(scheme + "://") ?? text)
        while rest.hasSuffix("/") { rest.removeLast() }
        let isIPv6 = rest.hasPrefix("[")
        let host = isIPv6 ? rest.prefix(rest.prefix { $0 != "]" }.count + 1) : rest.prefix { $0 != ":" }
        let suffix = rest.dropFirst(host.count)
        let ownPort: UInt16 = scheme == "http" ? 80 : 443
        let port = suffix.isEmpty ? ownPort : suffix.dropping(":").flatMap { UInt16($0) }
        let address = Self.address(of: isIPv6 ? String(host.dropFirst().dropLast()) : String(host))
        let isName = !host.isEmpty && host.utf8.allSatisfy { $0.isLetterOrDigit || "-_.".utf8.contains($0) }
        guard let port, port != 0, isIPv6 ? host.hasSuffix("]") && address?.count == 16 : isName else {
            throw ObjectStoreError(
                .invalid,
                "the S3 endpoint is not https://HOST[:PORT] or http://HOST[:PORT]; omit any bucket, path and credentials"
            )
        }
        // Refuse link-local addresses, because cloud hosts serve their instance credentials there.
        guard address.map(Self.isLinkLocal) != true else {
            throw ObjectStoreError(.invalid, "the S3 endpoint \(host) is link-local; give the storage's own address")
        }
        authority = port == ownPort ? String(host) : "\(host):\(port)"
        isNumeric = address != nil
    }

    private static func address(of host: String) -> [UInt8]? {
        var (short, long) = (in_addr(), in6_addr())
        // `inet_aton` also reads the octal and single-number forms that the resolver accepts.
        if inet_aton(host, &short) == 1 { return withUnsafeBytes(of: short, Array.init) }
        return inet_pton(AF_INET6, host, &long) == 1 ? withUnsafeBytes(of: long, Array.init) : nil
    }

    private static func isLinkLocal(_ address: [UInt8]) -> Bool {
        if address.count == 4 { return address.starts(with: [169, 254]) }
        let mapped = [UInt8](repeating: 0, count: 10) + [0xff, 0xff, 169, 254]
        return address.starts(with: mapped) || (address[0] == 0xfe && address[1] & 0xc0 == 0x80)
    }
}

/// Turns a key into the host and the path of its requests.
struct S3Address: Sendable {
    let location: S3Location
    /// The region to try first.
    let region: String
    /// Nil for AWS, whose host depends on the region.
    private let endpoint: S3Endpoint?
    private let isVirtual: Bool

    init(_ destination: Destination, environment: [String: String]) throws(ObjectStoreError) {
        location = try S3Location(destination.location)
        region = try Self.checked(
            region: destination.region ?? environment["AWS_REGION"] ?? environment["AWS_DEFAULT_REGION"] ?? "us-east-1"
        )
        let url = destination.endpoint ?? environment["AWS_ENDPOINT_URL_S3"] ?? environment["AWS_ENDPOINT_URL"]
        endpoint = try url.map(S3Endpoint.init)
        // A wildcard certificate does not cover a bucket with a dot.
        let bucket = location.bucket
        let fitsHostName = bucket.count <= 63 && !bucket.contains { $0.isUppercase || $0 == "." || $0 == "_" }
        isVirtual = destination.addressing.map { $0 == .virtual } ?? (endpoint == nil && fitsHostName)
        if isVirtual, endpoint?.isNumeric == true {
            throw ObjectStoreError(.invalid, "virtual addressing needs a host name; use '--s3-addressing path'")
        }
    }

    /// Checks a region, which becomes part of a host name.
    static func checked(region: String) throws(ObjectStoreError) -> String {
        let region = region.trimmed
        guard (1...63).contains(region.utf8.count),
            region.utf8.allSatisfy({ $0.isLetterOrDigit || "-_".utf8.contains($0) })
        else { throw ObjectStoreError(.invalid, "the S3 region is not a name such as eu-central-1; check --s3-region") }
        return region
    }

    var scheme: String { endpoint?.scheme ?? "https" }

    func host(in region: String) -> String {
        let server = endpoint?.authority ?? "s3.\(region).amazonaws.com\(region.hasPrefix("cn-") ? ".cn" : "")"
        return isVirtual ? "\(location.bucket).\(server)" : server
    }

    /// The unescaped path of an object, or of the bucket.
    func path(ofKey key: String?) -> String {
        isVirtual ? "/\(key ?? "")" : "/\(location.bucket)\(key.map { "/" + $0 } ?? "")"
    }
}
