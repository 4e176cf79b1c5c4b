import HTTPTypes
import KVBase
import KVFakeService
import KVJSON
import KVRequests
import Testing

@testable import KVHTTP

/// The non-streaming routes of the change stream.
@Suite(.timeLimit(.minutes(5))) struct ChangeRouteTests {
    private static let positions = (0...3).map(FakeService.position)

    @Test func `a watch from a listing's position has the changes after the listing`() async throws {
        try await HTTPHarness.run { http async throws in
            #expect(!(try await http.send(.get, "/v1/kv").body.contains("position")))
            http.service.startChanges()
            for key in ["a", "b"] { try await http.send(.put, "/v1/kv/\(key)", body: "1") }
            let first = try await http.send(.get, "/v1/kv?limit=1").body
            #expect(first.hasSuffix(#","position":"\#(Self.positions[2])"}"# + "\n"))
            try await http.send(.put, "/v1/kv/a", body: "\"\n")
            let cursor = ScanCursor(isReversed: false, isInclusive: false, key: [0x61]).text
            for query in ["cursor=\(cursor)", "consistency=stale"] {
                #expect(!(try await http.send(.get, "/v1/kv?\(query)").body.contains("position")))
            }
            #expect(
                try await http.send(.get, "/v1/changes/page?from=\(Self.positions[2])").body
                    == #"{"events":[{"kind":"set","key":"YQ==","keyUtf8":"a","type":"string","value":"Igo=","#
                    + #""valueUtf8":"\"\n","revision":"3","shard":0,"time":1700000000000}],"#
                    + #""position":"\#(Self.positions[3])","hasMore":false}"# + "\n"
            )
        }
    }

    @Test func `bytes that are not text, removals and flushes have their forms`() {
        func json(_ event: ChangeEvent) -> String {
            var json = JSONText()
            json.object(event.writeFields)
            return json.text
        }
        var event = ChangeEvent(shard: ShardID(2), revision: 5, key: [0xff], kind: .set, type: .string, time: 7)
        (event.value, event.expiresAt) = ([1, 0x7f], 9)
        let end = #""revision":"5","shard":2,"time":7"#
        #expect(
            json(event) == #"{"kind":"set","key":"/w==","type":"string","value":"AX8=","valueUtf8":"\u0001\u007f","#
                + end + #","expiresAt":9}"#
        )
        (event.kind, event.type, event.value, event.expiresAt, event.isSuperseded) = (.hset, .hash, nil, 0, true)
        #expect(json(event) == #"{"kind":"hset","key":"/w==","type":"hash","superseded":true,"# + end + "}")
        (event.kind, event.type, event.key, event.isSuperseded) = (.flush, nil, [], false)
        (event.database, event.slots) = (Database.selectable[3], 0...9)
        #expect(
            json(event) == #"{"kind":"flush","key":"","keyUtf8":"","type":null,"# + end
                + #","database":3,"slots":[0,9]}"#
        )
    }

    @Test func `a page waits for a change to its keys`() async throws {
        try await HTTPHarness.run { http async throws in
            http.service.startChanges()
            async let page = http.send(.get, "/v1/changes/page?prefix=p&key=k&wait=30s&limit=5&keys_only&database=all")
            try await http.service.untilWaitingQueryCount(is: 1)
            let query = try #require(http.service.changeQueries.last)
            #expect(query.filter == ChangeFilter(keys: [[0x6b]], prefixes: [[0x70]], databases: .all))
            #expect(query.waitMilliseconds == 30_000 && query.limit == 5 && !query.wantsValues)
            _ = try await http.service.put([0x6b], [])
            #expect(try await page.body.contains(#""keyUtf8":"k""#))
        }
    }

    @Test func `a compacted position is 410 for a page, and an event for a stream`() async throws {
        try await HTTPHarness.run { http async throws in
            http.service.startChanges()
            try await http.send(.put, "/v1/kv/a", body: "1")
            http.service.trimChanges()
            let page = try await http.send(.get, "/v1/changes/page?from=\(Self.positions[0])", [.requestID: "r"])
            #expect(page.status == 410 && page.body.contains(#""oldest":"\#(Self.positions[1])""#))
            let stream = try await http.send(.get, "/v1/changes?from=\(Self.positions[0])", [.requestID: "r"])
            #expect(stream.status == 200)
            #expect(stream.body == "retry: 1000\nid: \(Self.positions[0])\n\nevent: compacted\ndata: \(page.body)\n")
        }
    }

    @Test func `a retryable error is an event, so that a browser reconnects`() async throws {
        try await HTTPHarness.run { http async throws in
            http.service.fail(with: ServiceError(.noLeader, "why"))
            let stream = try await http.send(.get, "/v1/changes")
            #expect(stream.status == 200)
            #expect(
                stream.body.contains(
                    "event: failure\n" + #"data: {"code":"no_leader","message":"why","retryable":true"#
                )
            )
        }
    }

    @Test(arguments: [
        (HTTPRequest.Method.get, "/v1/changes", 409, "kvctl changes keep"),
        (.get, "/v1/changes?from=7", 400, "bad_position"), (.get, "/v1/changes?from=", 400, "bad_position"),
        (.get, "/v1/changes?key=", 400, "'key' is empty"), (.get, "/v1/changes?database=16", 400, "0 to 15, or all"),
        (.get, "/v1/changes?wait=1s", 400, "unknown parameter 'wait'"), (.post, "/v1/changes", 405, "use GET"),
        (.get, "/v1/changes/page?wait=61s", 400, "over one minute"), (.get, "/v1/changes/page?wait=5", 400, "such as"),
        (.get, "/v1/changes/page?limit=0", 400, "1 to 10000"), (.put, "/admin/v1/changes?time=0s", 400, "'time' is"),
        (.put, "/admin/v1/changes?bytes=1GiB", 400, "'bytes' is"), (.post, "/admin/v1/changes", 405, "PUT, DELETE"),
    ])
    func `a bad request is explained`(
        method: HTTPRequest.Method,
        target: String,
        status: Int,
        text: String
    ) async throws {
        try await HTTPHarness.run { http async throws in
            let answer = try await http.send(method, target)
            #expect(answer.status == status && answer.body.contains(text), "\(answer)")
        }
    }

    @Test func `the retention is set, shown and turned off`() async throws {
        try await HTTPHarness.run { http async throws in
            let set = try await http.send(.put, "/admin/v1/changes?time=2m").body
            #expect(set.hasPrefix(#"{"enabled":true,"retention":{"milliseconds":120000,"bytes":1073741824},"#))
            #expect(try await http.send(.get, "/admin/v1/changes").body == set)
            #expect(try await http.send(.put, "/admin/v1/changes?bytes=5").body.contains(#"3600000,"bytes":5}"#))
            let head = try await http.send(.head, "/v1/changes")
            #expect(head.headers[.contentType] == "text/event-stream" && head.body.isEmpty)
            #expect(
                try await http.send(.delete, "/admin/v1/changes").body
                    == #"{"enabled":false,"retention":null,"keptBytes":0,"oldestTime":null,"oldest":null,"#
                    + #""newest":null,"watches":0}"# + "\n"
            )
        }
    }
}
