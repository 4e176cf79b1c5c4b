import Foundation
import Testing

@testable import KVClient

struct AuthorityFileTests {
    private static let certificate = """
        -----BEGIN CERTIFICATE-----
        MIIBbzCCARWgAwIBAgIUUQ9LNgzw67GxVSKDQlB0a9UppL4wCgYIKoZIzj0EAwIw
        DDEKMAgGA1UEAwwBYTAgFw0yNjEyMjIxODIxMTNaGA8yMTI2MTEyODE4MjExM1ow
        DDEKMAgGA1UEAwwBYTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABFt40iaaCYHz
        wR+YEcBDpsynzyg4EOsX9r5RR444l9mls8i8Rlu3+xZzvmRtgFSw7WgJ+2ocjfeY
        1xSB0PlHrU2jUzBRMB0GA1UdDgQWBBT0wY/j2hiG3xnQ6HhsA9OXbuZvFTAfBgNV
        HSMEGDAWgBT0wY/j2hiG3xnQ6HhsA9OXbuZvFTAPBgNVHRMBAf8EBTADAQH/MAoG
        CCqGSM49BAMCA0gAMEUCIEZ8ce12FrrFWyV8YiDmgjPV9Q+4+xirfjXVHpJmCVWm
        AiEAphPv3PDNesnLpRawqix3OT8m3jQCDT5qWvtqp3uwl7E=
        -----END CERTIFICATE-----
        """

    @Test func `an authority's file is read however it was saved`() throws {
        let text = Self.certificate + "\n"
        let wide = ([0xfeff] + Array(text.utf16)).flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
        let files = [Array(text.utf8), [0xef, 0xbb, 0xbf] + Array(text.replacing("\n", with: "\r\n").utf8), wide]
        for bytes in files {
            let file = FileManager.default.temporaryDirectory.appendingPathComponent("ca-" + UUID().uuidString)
            try Data(bytes).write(to: file)
            defer { try? FileManager.default.removeItem(at: file) }
            _ = try ClientTLS(authorityFile: file.path)
        }
    }

    @Test func `the error names a missing file`() {
        #expect(throws: ClientError.invalidArgument("/nowhere/ca.pem cannot be read: No such file or directory")) {
            _ = try ClientTLS(authorityFile: "/nowhere/ca.pem")
        }
    }
}
