import KVListening

/// The validity period of the certificate that expires first.
package struct CertificateExpiry: Sendable, Equatable {
    private static let day: Int64 = 86_400

    package let path: String
    /// The start of the validity period, in seconds since 1970.
    let begins: Int64
    /// The end of the validity period, in seconds since 1970.
    package let ends: Int64

    func isValid(at now: Int64) -> Bool { begins <= now && now < ends }

    /// A warning if the certificate is invalid or expires soon; `now` is in seconds since 1970.
    ///
    /// Warnings start 14 days before the expiry, or in the last quarter of a short validity period.
    package func warning(at now: Int64) -> String? {
        if now < begins {
            return "the certificate in \(path) is not valid before \(httpDate(Int(begins))), so clients and nodes"
                + " cannot connect: check the clock of this host"
        }
        let left = ends - now
        guard left < min(14 * Self.day, (ends - begins) / 4) else { return nil }
        let count = abs(left) >= 2 * Self.day ? "\(abs(left) / Self.day) days" : "\(abs(left) / 3_600) hours"
        let when = left > 0 ? "expires in \(count); after that," : "expired \(count) ago, so"
        return "the certificate in \(path) \(when) clients and nodes cannot connect. Replace the file,"
            + " and the node reloads it automatically. For a cluster from 'kvctl init', run 'kvctl certificates renew'"
    }
}
