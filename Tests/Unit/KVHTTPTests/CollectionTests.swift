import Foundation
import HTTPTypes
import KVFakeService
import KVRequests
import Testing

@testable import KVHTTP

extension HTTPHarness {
    @discardableResult
    fileprivate func put(
        _ key: String,
        _ type: String,
        _ elements: String,
        _ headers: HTTPFields = [:]
    ) async throws -> Answer {
        try await send(.put, "/v1/collections/\(key)", headers, body: #"{"type":"\#(type)","elements":[\#(elements)]}"#)
    }

    @discardableResult
    fileprivate func post(_ key: String, _ fields: String, _ headers: HTTPFields = [:]) async throws -> Answer {
        try await send(.post, "/v1/collections/\(key)", headers, body: "{\(fields)}")
    }

    fileprivate func get(_ target: String) async throws -> Answer { try await send(.get, "/v1/collections/\(target)") }
}

extension Answer {
    fileprivate subscript(name: String) -> JSONValue? {
        guard case .object(let fields) = try? JSONValue(Array(body.utf8)) else { return nil }
        return fields[name]
    }

    /// The elements as `member`, `member=value` or `member=score`; nil if the body has none.
    fileprivate var elements: [String]? {
        guard case .array(let elements) = self["elements"] else { return nil }
        return elements.map { element in
            guard case .object(let fields) = element else { return "?" }
            return ["memberUtf8", "valueUtf8", "score"].compactMap { fields[$0]?.text }.joined(separator: "=")
        }
    }
}

extension JSONValue {
    fileprivate var text: String? {
        switch self {
        case .string(let text), .number(let text): text
        default: nil
        }
    }
}

private func members(_ names: String...) -> String { members(names) }
private func members(_ names: [String]) -> String { names.map { #"{"memberUtf8":"\#($0)"}"# }.joined(separator: ",") }

private let scores = """
    {"memberUtf8":"a","score":1},{"memberUtf8":"b","score":2.5},{"memberUtf8":"c","score":"inf"},\
    {"memberUtf8":"d","score":-1e30}
    """

@Suite struct CollectionTests {
    @Test func `a page has the bytes and expiries that were written, and can be sent back`() async throws {
        try await HTTPHarness.run { http async throws in
            let (keyExpiry, fieldExpiry) = (http.service.now + 60_000, http.service.now + 5_000)
            let element = #"{"member":"/wA=","value":"QWRh","valueUtf8":"Ada","expiresAt":\#(fieldExpiry)}"#
            let written = try await http.put("a/b?ttl=1m", "hash", element)
            let version = try #require(written["version"]?.text)
            #expect(written.body == #"{"version":"\#(version)","expiresAt":\#(keyExpiry),"count":1}"# + "\n")
            let page = try await http.get("a/b")
            #expect(
                page.body == #"{"version":"\#(version)","expiresAt":\#(keyExpiry),"type":"hash","count":1,"#
                    + #""elements":[\#(element)],"hasMore":false,"cursor":null}"# + "\n"
            )
            #expect(page.headers[.eTag] == "\"\(version)\"")
            #expect(try await http.send(.get, "/v1/collections?key=a%2Fb").body == page.body)
            http.service.advance(milliseconds: 5_000)
            #expect(try await http.get("a/b").status == 404)
        }
    }

    @Test(arguments: ["start=1", "max=2", "limit=3", "type=list"])
    func `a sparse read refuses the parameters that it would ignore`(parameter: String) async throws {
        try await HTTPHarness.run { http async throws in
            #expect(try await http.send(.get, "/v1/collections?key=a&sparse=true&cursor=0").status == 404)
            #expect(try await http.send(.get, "/v1/collections?key=a&sparse=true&\(parameter)").status == 400)
        }
    }

    @Test(arguments: ["list", "set"])
    func `pages together have every element once`(type: String) async throws {
        try await HTTPHarness.run { http async throws in
            let names = (1000..<1400).map(String.init)
            try await http.put("k", type, members(names))
            var (seen, pages, cursor) = ([String](), 0, Optional("0"))
            while let position = cursor, pages < 400 {
                let page = try await http.get("k?limit=50&cursor=\(position)")
                #expect(page["count"] == .number("400"))
                seen += try #require(page.elements)
                (pages, cursor) = (pages + 1, page["cursor"]?.text)
            }
            #expect(pages > 1 && (type == "list" ? seen : seen.sorted()) == names)
        }
    }

    @Test(arguments: [
        ("h?type=hash&member=f", ["f=v"]), ("h?type=hash&member=g", []), ("s?type=set&member=x", ["x"]),
        ("s?type=set&member=y", []), ("z?type=zset&member=b", ["b=2.5"]), ("z?type=zset&member=y", []),
        ("l?type=list&start=1", ["2", "3"]), ("l?type=list&stop=-2", ["1", "2"]), ("l?type=list&start=7", []),
        ("z?type=zset&start=0&stop=1", ["d=-1e+30", "a=1"]), ("z?type=zset&stop=1&reverse", ["c=inf", "b=2.5"]),
        ("z?type=zset&min=1&max=2.5", ["a=1", "b=2.5"]), ("z?type=zset&min=(1", ["b=2.5", "c=inf"]),
        ("z?type=zset&max=inf&reverse&offset=1&limit=2&consistency=stale", ["b=2.5", "a=1"]),
    ])
    func `a read selects one element or a range`(target: String, expected: [String]) async throws {
        try await HTTPHarness.run { http async throws in
            #expect(try await http.get(target).status == 404)
            try await http.put("h", "hash", #"{"memberUtf8":"f","valueUtf8":"v"}"#)
            try await http.put("s", "set", members("x"))
            try await http.put("l", "list", members("1", "2", "3"))
            try await http.put("z", "zset", scores)
            #expect(try await http.get(target).elements == expected)
        }
    }

    @Test func `a list grows and shrinks at both ends, and keeps its expiry`() async throws {
        try await HTTPHarness.run { http async throws in
            try await http.put("l?ttl=1m", "list", members("c", "x"))
            let added = try await http.post("l", #""op":"add","type":"list","elements":[\#(members("x", "d", "e"))]"#)
            #expect(added["count"] == .number("5") && added["expiresAt"]?.text == "\(http.service.now + 60_000)")
            try await http.post("l", #""op":"add","type":"list","end":"first","elements":[\#(members("a", "b"))]"#)
            let removed = try await http.post("l", #""op":"remove","type":"list","elements":[\#(members("x"))]"#)
            #expect(removed["removed"] == .number("2"))
            #expect(try await http.post("l", #""op":"pop","type":"list""#).elements == ["a"])
            let last = try await http.post("l", #""op":"pop","type":"list","end":"last","count":9"#)
            #expect(last.elements == ["e", "d", "c", "b"])
            #expect(last["version"] == .string("0") && last.headers[.eTag] == nil)
            #expect(try await http.post("l", #""op":"pop","type":"list""#).elements == [])
        }
    }

    @Test func `members are removed and popped, and scores and fields incremented`() async throws {
        try await HTTPHarness.run { http async throws in
            try await http.post("z", #""op":"add","type":"zset","elements":[\#(scores)]"#)
            #expect(try await http.post("z", #""op":"pop","type":"zset","end":"last""#).elements == ["c=inf"])
            #expect(try await http.post("z", #""op":"pop","type":"zset""#).elements == ["d=-1e+30"])
            let score = try await http.post("z", #""op":"increment","type":"zset","memberUtf8":"b","by":0.25"#)
            #expect(score["number"] == .number("2.75"))
            let increment = #""op":"increment","type":"hash","memberUtf8":"a""#
            #expect(try await http.post("h", increment)["number"] == .number("1"))
            #expect(try await http.post("h", increment + #","by":0.5"#)["number"] == .number("1.5"))
            #expect(try await http.post("h", increment)["code"] == .string("not_an_integer"))
            try await http.put("s", "set", members("a", "b"))
            for (key, type) in [("z", "zset"), ("h", "hash"), ("s", "set")] {
                let fields = #""op":"remove","type":"\#(type)","elements":[\#(members("a", "no"))]"#
                #expect(try await http.post(key, fields)["removed"] == .number("1"))
            }
            #expect(try await http.post("s", #""op":"pop","type":"set","count":5"#).elements == ["b"])
        }
    }

    @Test func `conditions hold for reads and writes`() async throws {
        try await HTTPHarness.run { http async throws in
            let created = try await http.put("l", "list", members("a", "b"), [.ifNoneMatch: "*"])
            let tag = try #require(created.headers[.eTag])
            #expect(created.status == 201)
            #expect(try await http.put("l", "list", members("x"), [.ifNoneMatch: "*"]).status == 412)
            #expect(try await http.send(.get, "/v1/collections/l", [.ifNoneMatch: tag]).status == 304)
            let popped = try await http.post("l", #""op":"pop","type":"list""#, [.ifMatch: tag])
            #expect(popped.elements == ["a"])
            let late = try await http.post("l", #""op":"pop","type":"list""#, [.ifMatch: tag])
            #expect(late.status == 412 && late.headers[.eTag] == popped.headers[.eTag])
            #expect(try await http.send(.get, "/v1/collections/l", [.ifMatch: tag]).status == 412)
            #expect(try await http.get("l").elements == ["b"])
            #expect(try await http.send(.delete, "/v1/collections/l").status == 204)
            #expect(try await http.get("l").status == 404)
        }
    }

    @Test func `a retried pop takes effect once, and a reused sequence number is refused`() async throws {
        try await HTTPHarness.run { http async throws in
            try await http.put("l", "list", members("a", "b", "c"))
            let session = try #require(try await http.send(.post, "/v1/session")["session"]?.text)
            let stamp: HTTPFields = [.kvSession: session, .kvSequence: "1"]
            for (headers, expected) in [([.idempotencyKey: "t"], "a"), (stamp, "b")] as [(HTTPFields, String)] {
                for _ in 0..<2 {
                    #expect(try await http.post("l", #""op":"pop","type":"list""#, headers).elements == [expected])
                }
            }
            #expect(try await http.put("l", "list", members("x"), stamp).status == 400)
            #expect(try await http.get("l").elements == ["c"])
        }
    }

    @Test func `the routes of strings name a collection's type and never show its value`() async throws {
        try await HTTPHarness.run { http async throws in
            let version = try #require(try await http.put("k", "set", members("a"))["version"]?.text)
            let head = try await http.send(.head, "/v1/kv/k")
            #expect(head.status == 200 && head.headers[.kvType] == "set" && head.headers[.contentLength] == "0")
            #expect(
                try await http.send(.get, "/v1/kv").body
                    .hasPrefix(#"{"items":[{"key":"aw==","keyUtf8":"k","type":"set","version":"\#(version)"}]"#)
            )
            let refused = [
                try await http.send(.get, "/v1/kv/k"), try await http.send(.post, "/v1/kv/k/increment"),
                try await http.send(.delete, "/v1/kv/k?return=previous"), try await http.get("k?type=list&start=0"),
                try await http.post("k", #""op":"add","type":"list","elements":[\#(members("a"))]"#),
                try await http.send(.post, "/v1/batch", body: #"{"operations":[{"op":"get","keyUtf8":"k"}]}"#),
            ]
            for answer in refused { #expect(answer.status == 409 && answer["code"] == .string("wrong_type")) }
            try await http.send(.put, "/v1/kv/k", body: "text")
            #expect(try await http.send(.head, "/v1/kv/k").headers[.kvType] == "string")
            #expect(try await http.get("k").elements == ["text"])
        }
    }

    @Test func `a batch changes strings and collections together or not at all`() async throws {
        try await HTTPHarness.run { http async throws in
            let operations = """
                {"op":"replace","keyUtf8":"{t}l","type":"list","elements":[\(members("a", "b"))]},
                {"op":"pop","keyUtf8":"{t}l","type":"list"}, {"op":"increment","keyUtf8":"{t}n"},
                {"op":"increment","keyUtf8":"{t}h","type":"hash","memberUtf8":"f","by":7},
                {"op":"read","keyUtf8":"{t}l"}, {"op":"read","keyUtf8":"{t}none"}
                """
            let wrong = #",{"op":"pop","keyUtf8":"{t}n","type":"set"}"#
            let failed = try await http.send(.post, "/v1/batch", body: #"{"operations":[\#(operations)\#(wrong)]}"#)
            #expect(failed.status == 409 && failed["code"] == .string("wrong_type"))
            #expect(try await http.get("%7Bt%7Dl").status == 404)
            let done = try await http.send(.post, "/v1/batch", body: #"{"operations":[\#(operations)]}"#)
            #expect(
                done.body.replacing(/"version":"\d+",?/, with: "") == """
                    {"results":[{"op":"replace","count":2},\
                    {"op":"pop","type":"list","elements":[{"member":"YQ==","memberUtf8":"a"}]},\
                    {"op":"increment","number":1},{"op":"increment","number":7},\
                    {"op":"read","found":true,"type":"list","count":1,"elements":[{"member":"Yg==","memberUtf8":"b"}],\
                    "hasMore":false,"cursor":null},{"op":"read","found":false,}]}

                    """
            )
        }
    }

    @Test(arguments: [
        #""type":"set""#, #""op":"read""#, #""op":"pop""#, #""op":"pop","type":"hash""#,
        #""op":"pop","type":"set","end":"first""#, #""op":"pop","type":"list","count":0"#,
        #""op":"pop","type":"list","count":10001"#, #""op":"pop","type":"list","end":"left""#,
        #""op":"add","type":"string","elements":[{"member":""}]"#, #""op":"add","type":"set","elements":[]"#,
        #""op":"add","type":"set","elements":["a"]"#, #""op":"add","type":"set","elements":[{"member":"*"}]"#,
        #""op":"add","type":"set","elements":[{"member":"YQ==","memberUtf8":"b"}]"#,
        #""op":"add","type":"set","elements":[{"member":"","score":1}]"#,
        #""op":"add","type":"hash","elements":[{"member":""}]"#,
        #""op":"add","type":"hash","elements":[{"member":"","value":"","expiresAt":70368744177664}]"#,
        #""op":"add","type":"zset","elements":[{"member":""}]"#,
        #""op":"add","type":"zset","elements":[{"member":"","score":"nan"}]"#,
        #""op":"add","type":"zset","elements":[{"member":"","score":1e999}]"#,
        #""op":"remove","type":"list","elements":[{"member":""},{"member":""}]"#,
        #""op":"increment","type":"zset","member":"","by":true"#, #""op":"increment","type":"hash""#,
    ])
    func `an invalid change is refused before it is sent`(fields: String) async throws {
        try await HTTPHarness.run { http async throws in
            #expect(try await http.post("k", fields).status == 400)
            #expect(http.service.counts.requests == 0)
        }
    }

    @Test(arguments: [
        "?", "/", "/k?type=hash", "/k?member=a", "/k?type=list&member=a", "/k?type=set&start=0", "/k?cursor=-1",
        "/k?type=list&start=0&reverse", "/k?type=zset&start=0&min=1", "/k?type=zset&min=x", "/k?limit=10001",
        "/k?key=a",
    ])
    func `an invalid read is refused before it is sent`(target: String) async throws {
        try await HTTPHarness.run { http async throws in
            #expect(try await http.send(.get, "/v1/collections" + target).status == 400)
            #expect(http.service.counts.requests == 0)
        }
    }

    @Test func `an operation takes 10,000 elements and no more`() throws {
        func add(_ count: Int) throws -> CollectionOperation {
            let elements = JSONValue.array(.init(repeating: .object(["member": .string("")]), count: count))
            let fields = try RequestFields(
                .object(["type": .string("list"), "elements": elements]),
                "",
                RequestLimits()
            )
            return try CollectionOperation(.add, key: [1], fields)
        }
        #expect(try add(10_000).arguments.count == 10_005)
        #expect(throws: HTTPFailure.self) { try add(10_001) }
    }
}
