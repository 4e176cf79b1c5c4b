import KVBase
import KVRequests
import Testing

@testable import KVAdminHTTP
@testable import KVHTTP

struct FolderListingTests {
    /// Sorted keys that count the rows they return.
    private struct Store {
        let rows: [ScanPage.Row]
        var readCount = 0

        init(_ strings: [String], hashes: [String] = []) {
            let typed = strings.map { ($0, ValueType.string) } + hashes.map { ($0, .hash) }
            rows = typed.sorted { $0.0 < $1.0 }.map {
                ScanPage.Row(key: Array($0.0.utf8), value: [], version: 1, expiresAt: 0, type: $0.1)
            }
        }

        /// All pages, with a folder written as "name count", and a plus sign if it holds more.
        mutating func pages(
            prefix: String = "",
            delimiter: String = ":",
            type: ValueType? = nil,
            limit: Int = 50
        )
            -> [[String]]
        {
            var (pages, start) = ([[String]](), [UInt8]?.some([]))
            while let first = start {
                var listing = FolderListing(
                    prefix: Array(prefix.utf8),
                    delimiter: Array(delimiter.utf8),
                    type: type,
                    start: first,
                    limit: limit
                )
                while let request = listing.request { listing.take(scan(request)) }
                pages.append(listing.entries.map(Self.text))
                start = listing.next
            }
            return pages
        }

        private mutating func scan(_ request: ScanRequest) -> ScanPage {
            var (low, high) = (0, rows.count)
            while low < high {
                let (middle, key) = ((low + high) / 2, rows[(low + high) / 2].key)
                let isBefore =
                    key.lexicographicallyPrecedes(request.start) || key.lexicographicallyPrecedes(request.prefix)
                (low, high) = isBefore ? (middle + 1, high) : (low, middle)
            }
            let found = rows[low...].prefix(request.limit + 1).prefix { $0.key.starts(with: request.prefix) }
            readCount += min(found.count, request.limit)
            return ScanPage(rows: Array(found.prefix(request.limit)), hasMore: found.count > request.limit)
        }

        private static func text(_ entry: FolderListing.Entry) -> String {
            switch entry {
            case .key(let row): String(decoding: row.key, as: UTF8.self)
            case .folder(let name, let count, let isExact):
                "\(String(decoding: name, as: UTF8.self)) \(count)\(isExact ? "" : "+")"
            }
        }
    }

    @Test func `keys with a common prefix become one folder`() {
        var store = Store(["a", "a:", "a:1", "a:b:1", "a;", "b::1", "c"])
        #expect(store.pages() == [["a", "a: 3", "a;", "b: 1", "c"]])
        #expect(store.pages(limit: 2) == [["a", "a: 3"], ["a;", "b: 1"], ["c"]])
        #expect(store.pages(prefix: "a:") == [["a:", "a:1", "a:b: 1"]])
        #expect(store.pages(prefix: "b", delimiter: "::") == [["b:: 1"]])
        #expect(store.pages(prefix: "a:", delimiter: "") == [["a:", "a:1", "a:b:1"]])
    }

    @Test func `a large folder is skipped and not read`() {
        var store = Store((0..<3_000).map { "big:\($0)" } + (0..<100).map { "full:\($0)" } + ["last"])
        #expect(store.pages() == [["big: 100+", "full: 100", "last"]])
        #expect(store.readCount <= 202)
    }

    @Test func `a search for a rare type ends each page in bounded work, and lists no folder twice`() {
        var store = Store((0..<FolderListing.rowsMax + 2_000).map { "a:\($0)" } + ["b:1"], hashes: ["a:!", "a:z", "c"])
        #expect(store.pages(type: .hash) == [["a: 1+"], ["c"]])
        #expect(store.pages(prefix: "a:", type: .hash) == [["a:!"], ["a:z"]])
    }

    @Test func `the route lists one database, and refuses a wrong parameter`() async throws {
        try await HTTPHarness.run { http async throws in
            let other = try #require(Database(3)).stored(Array("x".utf8)).map {
                "%" + ($0 < 16 ? "0" : "") + String($0, radix: 16)
            }
            for key in ["a:1", "a:2", other.joined()] { try await http.send(.put, "/v1/kv/\(key)", body: "v") }
            let folder = #"{"entries":[{"folder":"YTo=","folderUtf8":"a:","count":2,"exact":true}],"examined":2}"#
            #expect(try await http.send(.get, "/v1/browse?delimiter=:").body == folder + "\n")
            let key = #"{"entries":[{"key":"eA==","keyUtf8":"x","type":"string"}],"examined":1}"#
            #expect(try await http.send(.get, "/v1/browse?database=3").body == key + "\n")
            for query in ["database=16", "type=json", "limit=0", "limit=101"] {
                #expect(try await http.send(.get, "/v1/browse?\(query)").status == 400, "\(query)")
            }
        }
    }
}
