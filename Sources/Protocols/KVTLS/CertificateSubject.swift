import NIOSSL

/// The names and the key in a certificate (RFC 5280, 4.1), which NIOSSL does not expose.
struct CertificateSubject {
    private typealias Element = (tag: UInt8, content: ArraySlice<UInt8>)

    private static let versionTag: UInt8 = 0xa0
    /// The object id 2.5.4.3.
    private static let commonNameID: ArraySlice<UInt8> = [0x55, 0x04, 0x03]

    private let issuer: ArraySlice<UInt8>
    private let subject: ArraySlice<UInt8>
    private let publicKey: ArraySlice<UInt8>

    init?(_ certificate: NIOSSLCertificate) {
        guard let bytes = try? certificate.toDERBytes(), let whole = Self.elements(bytes[...]).first,
            let signed = Self.elements(whole.content).first
        else { return nil }
        let fields = Self.elements(signed.content).drop { $0.tag == Self.versionTag }.map(\.content)
        guard fields.count >= 6 else { return nil }
        (issuer, subject, publicKey) = (fields[2], fields[4], fields[5])
    }

    /// Nil unless the subject has exactly one common name.
    var commonName: String? {
        let attributes = Self.elements(subject).flatMap { Self.elements($0.content) }.map { Self.elements($0.content) }
        let names = attributes.filter { $0.count == 2 && $0[0].content == Self.commonNameID }
        return names.count == 1 ? String(decoding: names[0][1].content, as: UTF8.self) : nil
    }

    /// Whether this certificate has the key of one of the CAs, or names one as its issuer.
    func belongs(toAnyOf authorities: [NIOSSLCertificate]) -> Bool {
        authorities.compactMap(Self.init).contains {
            $0.publicKey == publicKey || (issuer != subject && issuer == $0.subject)
        }
    }

    /// Splits DER into its elements; the result is empty if the bytes are malformed.
    private static func elements(_ bytes: ArraySlice<UInt8>) -> [Element] {
        var (rest, found) = (bytes, [Element]())
        while let tag = rest.popFirst(), let first = rest.popFirst() {
            let lengthBytes = first < 0x80 ? 0 : Int(first & 0x7f)
            guard lengthBytes <= 4 else { return [] }
            let length = first < 0x80 ? Int(first) : rest.prefix(lengthBytes).reduce(0) { $0 << 8 | Int($1) }
            guard lengthBytes + length <= rest.count else { return [] }
            found.append((tag, rest.dropFirst(lengthBytes).prefix(length)))
            rest = rest.dropFirst(lengthBytes + length)
        }
        return found
    }
}
