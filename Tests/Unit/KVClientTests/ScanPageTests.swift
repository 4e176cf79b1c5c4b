import KVJSON
import Testing

@testable import KVClient

struct ScanPageTests {
    private static let body = #"""
        {"items":[{"key":"YQ==","keyUtf8":"a","value":"Igo=","valueUtf8":"\"\n\u0001","version":"7","expiresAt":9},
        {"key":"\/w==","type":"hash","version":8}],"hasMore":true,"cursor":"c","position":"p"}
        """#

    private func page(_ text: String) throws -> ScanPage { try ScanPage(parsing: Array(text.utf8)) }

    @Test func `a page has its rows, cursor and position`() throws {
        var hash = ScanPage.Row(key: [0xff], value: [], version: 8)
        hash.type = .hash
        var expected = ScanPage(
            rows: [.init(key: [97], value: [34, 10], version: 7, expiresAt: 9), hash],
            cursor: "c"
        )
        expected.position = ChangePosition("p")
        #expect(try page(Self.body) == expected)
    }

    @Test func `unknown members, nulls and spaces are tolerated`() throws {
        let text = #" { "cursor" : "", "new": [{"items":1}], "items": [ {"value": null, "version": [], "key": ""} ] } "#
        #expect(try page(text) == ScanPage(rows: [.init(key: [], value: [])], cursor: nil))
    }

    @Test(arguments: [
        "{}", #"{"items":[{}]}"#, #"{"items":[{"key":"*"}]}"#, #"{"items":[{"key":"","value":1}]}"#,
        #"{"items":[{"key":"","type":"array"}]}"#, #"{"items":[]}x"#,
    ])
    func `a malformed page is refused`(_ text: String) {
        #expect(throws: JSONError.self) { try page(text) }
    }

    @Test func `a truncated page is refused, and a damaged one does not trap`() {
        let bytes = Array(Self.body.utf8)
        for index in bytes.indices {
            #expect((try? ScanPage(parsing: Array(bytes[..<index]))) == nil)
            for byte in Array(#"{}[]",:\ u=n-0"#.utf8) + [0, 0xff] {
                var damaged = bytes
                damaged[index] = byte
                _ = try? ScanPage(parsing: damaged)
            }
        }
    }
}
