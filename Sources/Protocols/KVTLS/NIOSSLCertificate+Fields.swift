import CTLS
import Glibc
import NIOSSL

/// The fields of a certificate (RFC 5280, 4.1) that NIOSSL does not expose.
extension NIOSSLCertificate {
    /// Nil unless the subject has exactly one common name.
    var onlyCommonName: String? {
        let bytes = derBytes
        // A name in UTF-8 is at most twice as long as in any other encoding.
        let name = [UInt8](unsafeUninitializedCapacity: 2 * bytes.count) { name, count in
            count = kv_tls_certificate_only_name(bytes, bytes.count, name.baseAddress, name.count)
        }
        return name.isEmpty ? nil : String(decoding: name, as: UTF8.self)
    }

    /// The purposes that nodes need but that `extendedKeyUsage` lacks.
    var missingUsages: [String] {
        let bytes = derBytes
        let usages = kv_tls_certificate_usages(bytes, bytes.count)
        return (usages.as_server ? [] : ["serverAuth"]) + (usages.as_client ? [] : ["clientAuth"])
    }

    /// Whether this certificate has the key of one of the CAs, or names one as its issuer.
    func belongs(toAnyOf authorities: [NIOSSLCertificate]) -> Bool {
        let bytes = derBytes
        return authorities.map(\.derBytes).contains { kv_tls_certificate_belongs(bytes, bytes.count, $0, $0.count) }
    }

    /// Whether this certificate has the name and the key of `old`, and continues its validity without a gap.
    fileprivate func renews(_ old: NIOSSLCertificate) -> Bool {
        guard notValidBefore <= max(old.notValidAfter, time(nil)), notValidAfter > old.notValidAfter else {
            return false
        }
        let (bytes, oldBytes) = (derBytes, old.derBytes)
        return kv_tls_certificate_has_same_owner(bytes, bytes.count, oldBytes, oldBytes.count)
    }

    /// A certificate that was parsed can always be serialized.
    private var derBytes: [UInt8] { (try? toDERBytes()) ?? [] }
}

extension Collection<NIOSSLCertificate> {
    /// The CA certificates whose expiry matters, because no other one takes their place.
    var withoutRenewed: [NIOSSLCertificate] { filter { old in !contains { $0.renews(old) } } }
}
