import Foundation
import Logging
import Testing

@testable import KVTLS

@Suite struct CertificateExpiryTests {
    private let day: Int64 = 86_400

    @Test func `the last fourteen days are told, and what is over`() {
        let expiry = CertificateExpiry(path: "n1.pem", begins: 0, ends: 365 * day)
        #expect(expiry.warning(at: 350 * day) == nil)
        #expect(expiry.warning(at: 352 * day)?.contains("n1.pem expires in 13 days") == true)
        #expect(expiry.warning(at: 365 * day - 7_200)?.contains("expires in 2 hours") == true)
        #expect(expiry.warning(at: 370 * day)?.contains("expired 5 days ago") == true)
    }

    @Test func `of a short life the last quarter is`() {
        let expiry = CertificateExpiry(path: "n1.pem", begins: 0, ends: 8 * day)
        #expect(expiry.warning(at: 5 * day) == nil)
        #expect(expiry.warning(at: 7 * day) != nil)
    }

    @Test(.enabled(if: Certificates.canBeMade, "openssl is not installed"))
    func `the first to end is the node's own`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let expiry = try TLSContexts(certificates.files("n1"), logger: logger).expiry
        #expect(expiry.path == certificates.path("n1.pem"))
        #expect(expiry.ends - expiry.begins >= 364 * day)
        #expect(expiry.warning(at: Int64(Date.now.timeIntervalSince1970)) == nil)
    }
}
