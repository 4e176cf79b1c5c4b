import CCertificates
import Glibc
import KVBase

/// A certificate authority (CA) with its private key; times are in seconds since 1970.
struct Authority {
    static let days = 3650
    private static let day: Int64 = 86_400

    let certificate: Certificate
    let key: String

    static func newKey() throws(SetupError) -> String { try take(kv_key_create()) }

    /// Creates the CA of a cluster.
    ///
    /// The name has a random part, which distinguishes the old and the new CA while clients trust both during a
    /// rotation.
    static func create(cluster: String, key: String, now: Int64) throws(SetupError) -> Authority {
        let name = "\(cluster) CA \(hexadecimal(UInt64.random(in: 0...(.max))).prefix(8))"
        let made = kv_certificate_create_authority(name, key, validity(days: days, now: now))
        return Authority(certificate: try read(made), key: key)
    }

    /// The same CA with a new lifetime.
    func extended(now: Int64) throws(SetupError) -> Authority {
        let made = kv_certificate_extend_authority(certificate.text, key, Self.validity(days: Self.days, now: now))
        return Authority(certificate: try Self.read(made), key: key)
    }

    /// Issues a certificate with a new key; the certificate does not outlive the CA.
    func issue(
        _ commonName: String,
        names: [String],
        days: Int,
        now: Int64
    ) throws(SetupError) -> (certificate: Certificate, key: String) {
        guard now < certificate.ends else {
            throw SetupError(
                "the CA expired on \(certificateTimeText(certificate.ends)); run 'kvctl certificates renew --extend-ca'"
            )
        }
        var validity = Self.validity(days: days, now: now)
        validity.ends = min(validity.ends, certificate.ends)
        let own = try Self.newKey()
        let made = kv_certificate_issue(commonName, names.joined(separator: " "), own, validity, certificate.text, key)
        return (try Self.read(made), own)
    }

    /// Begins a day early, for hosts whose clocks are behind, even by a time zone.
    private static func validity(days: Int, now: Int64) -> kv_validity {
        kv_validity(begins: now - day, ends: now + Int64(days) * day)
    }

    private static func read(_ made: UnsafeMutablePointer<CChar>?) throws(SetupError) -> Certificate {
        try Certificate.all(in: try take(made), at: "the output of libcrypto")[0]
    }

    private static func take(_ made: UnsafeMutablePointer<CChar>?) throws(SetupError) -> String {
        guard let made else { throw SetupError("libcrypto could not create a key or a certificate") }
        defer { free(made) }
        return String(cString: made)
    }
}
