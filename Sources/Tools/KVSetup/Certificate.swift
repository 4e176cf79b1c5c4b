import CCertificates
import FoundationEssentials

/// An X.509 certificate; times are in seconds since 1970.
package struct Certificate: Equatable, Sendable {
    /// PEM with line feeds.
    package let text: String
    package let begins: Int64
    package let ends: Int64

    /// Returns all certificates of a PEM file; nil if it has none, or if one is damaged.
    package static func all(in file: String) -> [Certificate]? {
        var found: [Certificate] = []
        var block: String?
        for line in file.split(whereSeparator: \.isNewline).map(Host.trimmed) {
            if line == "-----BEGIN CERTIFICATE-----" {
                guard block == nil else { return nil }
                block = ""
            }
            block?.append(line + "\n")
            guard line == "-----END CERTIFICATE-----" else { continue }
            var validity = kv_validity()
            guard let text = block, kv_certificate_read_validity(text, &validity) else { return nil }
            found.append(Certificate(text: text, begins: validity.begins, ends: validity.ends))
            block = nil
        }
        return found.isEmpty || block != nil ? nil : found
    }

    /// Like `all(in:)`, with an error that names the file.
    static func all(in file: String, at path: String) throws(SetupError) -> [Certificate] {
        guard let found = all(in: file) else {
            throw SetupError("\(path) is damaged or holds no certificate; copy it again")
        }
        return found
    }

    func has(key: String) -> Bool { kv_certificate_has_key(text, key) }

    /// Checks the signature, but no dates.
    package func isIssued(byOneOf authorities: [Certificate]) -> Bool {
        authorities.contains { kv_certificate_is_issued_by(text, $0.text) }
    }
}

/// A time in seconds since 1970, as RFC 3339 in UTC.
package func certificateTimeText(_ seconds: Int64) -> String {
    Date(timeIntervalSince1970: Double(seconds)).ISO8601Format()
}
