import KVAccess
import KVBase
import KVService

@testable import KVEtcdServer

/// Fuzzes what the etcd listener parses besides protobuf: the gateway's JSON, and logins.
enum EtcdListenerTargets {
    static let all = [
        FuzzTarget(name: "etcd-json", seeds: jsonSeeds) { readJSON(Array($0)) },
        FuzzTarget(name: "etcd-logins", seeds: loginSeeds) { readLogin(Array($0)) },
    ]

    private static let tokens = LoginTokens(nil) { 1_000 }

    private static func readJSON(_ text: [UInt8]) {
        let plain = Base64Escapes.removed(from: text)
        require(plain.count <= text.count, "removing escapes makes a request longer")
        require(text.contains(UInt8(ascii: "\\")) || plain == text, "a request without escapes changes")
        for method in EtcdMethod.all where method.name == "Txn" || method.name == "Watch" {
            consume(try? method.request(fromJSON: text))
        }
        var range = RangeJSON()
        consume(try? range.text(of: text, isLast: true))
    }

    private static func readLogin(_ bytes: [UInt8]) {
        var extensions = TokenExtensions(decoding: bytes)
        let record = extensions.encoded
        require(TokenExtensions(decoding: record).encoded == record, "extensions change when they are stored again")
        extensions.merge(TokenExtensions(decoding: record), now: 1_000)

        let text = String(decoding: bytes, as: UTF8.self)
        require(tokens.verify(text) { _ in [.versioned] } == nil, "a token is valid without the signing key")
        consume(try? Credentials(authorization: text))
        consume(Credentials.basic(Base64.encodeURLSafe(bytes)))
        consume(KeyspaceAccess(addressNames: text.split(separator: " ").map(String.init)))
    }

    private static func jsonSeeds() -> [[UInt8]] {
        [
            #"{"success":[{"request_put":{"key":"YW\r\nI\u003d","value":"\/\u002B8=\n"}}]}"#,
            #"{"create_request":{"key":"YQ==\n","range_end":"\"\\","unknown":"\u00e9"}}"#,
        ].map { Array($0.utf8) }
    }

    private static func loginSeeds() -> [[UInt8]] {
        var extensions = TokenExtensions()
        extensions.extend(7, to: 90_000)
        extensions.extend(.max, to: .max)
        let texts = ["system:etcd:3:87400:c2lnbmF0dXJl", "Basic YSUzQWI6Yw==", "a%3Ab:c", "etcd.1 etcd.1.explicit"]
        return [extensions.encoded] + texts.map { Array($0.utf8) }
    }
}
