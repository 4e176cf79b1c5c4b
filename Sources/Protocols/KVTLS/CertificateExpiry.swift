import KVListening

/// When the first of the certificates in use ends.
package struct CertificateExpiry: Sendable, Equatable {
    private static let day: Int64 = 86_400

    /// The file that it is in.
    package let path: String
    /// From when on it is valid, in seconds since 1970.
    let begins: Int64
    /// Until when.
    package let ends: Int64

    func isValid(at now: Int64) -> Bool { begins <= now && now < ends }

    /// What an operator should know of it now, in seconds since 1970; nil while there is time.
    ///
    /// Fourteen days before the end, or for the last quarter of a shorter life.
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
            + " and the node reloads it automatically. scripts/certificates can renew certificates that it created"
    }
}
