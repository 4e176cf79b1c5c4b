import Synchronization
import Testing

@testable import KVClient
@testable import KVTransfer

struct LongStringTests {
    private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

    @Test func `only transfers of over 4 MiB get more time`() {
        #expect([4 << 20, 100 << 20].map(ClientLimits.allowance(forBytes:)) == [.zero, .seconds(50)])
    }

    @Test func `a reply of over 16 MiB is read`() async throws {
        let count = 17 << 20
        let server = try await FakeServer.start { _, _ in
            .reply("$\(count)\r\n" + String(repeating: "x", count: count) + "\r\n")
        }
        let client = KVClient(.init(endpoints: [server.endpoint], requestTimeout: .seconds(300)))
        #expect(try await client.get("k")?.count == count)
        await client.shutdown()
        try await server.stop()
    }

    @Test func `a row without its value is not written as an empty string`() throws {
        let item = #"{"key":"YQ==","type":"longString","omittedValueBytes":20000000}"#
        let page = try ScanPage(parsing: bytes(#"{"items":[\#(item)]}"#))
        #expect(page.rows[0].omittedValueBytes == 20_000_000 && !page.rows[0].hasValue)
        var lines: [UInt8] = []
        for format in [RecordFormat.jsonl, .tsv] { RecordWriter(format)?.append(page.rows[0], to: &lines) }
        #expect(lines == bytes(#"{"key":"a","type":"string"}"# + "\na\n"))
    }

    @Test func `a long string that is replaced while it is read gets the new value with the new expiry`() async throws {
        let listings = Mutex(0)
        let server = try await FakeHTTPServer.start { path in
            let version = listings.withLock { count in
                if path.hasPrefix("/v1/kv?") { count += 1 }
                return min(count, 2)
            }
            let row = #"{"key":"YQ==","version":"\#(version)","expiresAt":\#(version)000}"#
            return (200, path.hasPrefix("/v1/kv?") ? #"{"items":[\#(row)]}"# : "value \(version)")
        }
        let client = KVClient(.init(endpoints: [], httpEndpoints: [server.endpoint], requestTimeout: .seconds(300)))
        let page = try await client.page(ofLongString: bytes("a"), .stale)
        #expect(page?.elements == [ValueElement(bytes("value 2"))] && page?.expiresAt == 2_000)
        await client.shutdown()
        try await server.stop()
    }
}
