import Foundation
import GRPCCore
import KVBase
import KVFakeService
import KVRequests
import SwiftProtobuf
import Synchronization
import Testing

@testable import KVGRPC

@Suite(.timeLimit(.minutes(5))) struct ElementTests {
    @Test func `a hash is replaced, extended, read, incremented and emptied`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let calls = ElementCalls(grpc)
            let expiry = grpc.service.now + 5_000
            _ = try await grpc.put("k", "a string")
            let made = try await calls.replace(
                "type: 1 elements {member: 'a' value: '1'} expiry {after_milliseconds: 9000}"
            )
            #expect((made.count, made.expiresAtMilliseconds) == (1, grpc.service.now + 9_000))
            let added = try await calls.add(
                "type: 1 elements {member: 'b' value: 'x' expires_at_milliseconds: \(expiry)}"
            )
            #expect(added.count == 2 && added.version > made.version)
            let page = try await calls.read("")
            #expect(page.found && page.type == .hash && page.count == 2 && page.cursor == 0)
            #expect((page.version, page.expiresAtMilliseconds) == (added.version, made.expiresAtMilliseconds))
            #expect(page.elements.map(\.text).sorted() == ["a=1", "b=x until \(expiry)"])
            #expect(try await calls.increment("type: 1 member: 'a'").sum == .value(2))
            #expect(try await calls.increment("type: 1 member: 'a' by: -5").sum == .value(-3))
            #expect(try await calls.increment("type: 1 member: 'a' by_number: 0.5").sum == .number(-2.5))
            #expect(await failure { _ = try await calls.increment("type: 1 member: 'b'") }?.reason == "NOT_AN_INTEGER")
            #expect(try await calls.texts("type: 1 member: 'a'") == ["a=-2.5"])
            let missing = try await calls.read("type: 1 member: 'c'")
            #expect(missing.found && missing.elements.isEmpty)
            let removed = try await calls.remove("type: 1 members: ['a', 'b', 'c']")
            #expect((removed.removed, removed.version) == (2, 0))
            #expect(try await calls.read("") == Kv_V1_ReadElementsResponse())
        }
    }

    @Test func `a list keeps its order at both ends`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let calls = ElementCalls(grpc)
            _ = try await calls.add("type: 2 elements: [{member: 'c'}, {member: 'a'}, {member: 'd'}]")
            #expect(try await calls.add("type: 2 end: END_FIRST elements: [{member: 'a'}, {member: 'b'}]").count == 5)
            #expect(try await calls.texts("type: 2 indexes {}") == ["a", "b", "c", "a", "d"])
            #expect(try await calls.texts("type: 2 indexes {start: -2}") == ["a", "d"])
            #expect(try await calls.texts("type: 2 indexes {stop: 0}") == ["a"])
            #expect(try await calls.remove("type: 2 members: 'a'").removed == 2)
            #expect(try await calls.pop("type: 2").elements.map(\.text) == ["b"])
            #expect(try await calls.pop("type: 2 end: END_LAST count: 5").elements.map(\.text) == ["d", "c"])
            #expect(try await calls.pop("type: 2") == Kv_V1_PopElementsResponse())
        }
    }

    @Test func `a set has each member once`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let calls = ElementCalls(grpc)
            #expect(
                try await calls.add("type: 3 elements: [{member: 'a'}, {}, {member: 'a'}, {member: 'b'}]").count == 3
            )
            #expect(try await calls.texts("type: 3 member: ''") == [""])
            #expect(try await calls.remove("type: 3 members: ['', 'z']").removed == 1)
            #expect(try await calls.texts("type: 3 member: ''") == [])
            #expect(try await calls.pop("type: 3 count: 9").elements.map(\.text).sorted() == ["a", "b"])
        }
    }

    @Test func `a sorted set is read by index and by score`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let calls = ElementCalls(grpc)
            _ = try await calls.add(
                "type: 4 elements: [{member: 'c' score: inf}, {member: 'a' score: -1}, {member: 'b' score: 0.1}]"
            )
            #expect(try await calls.increment("type: 4 member: 'd' by_number: 2.5").sum == .number(2.5))
            #expect(try await calls.texts("type: 4 member: 'b'") == ["b:0.1"])
            #expect(try await calls.texts("type: 4 indexes {stop: 1}") == ["a:-1.0", "b:0.1"])
            #expect(try await calls.texts("type: 4 indexes {stop: 1 reverse: true}") == ["c:inf", "d:2.5"])
            #expect(
                try await calls.texts("type: 4 scores {min: -1 excludes_min: true max: 2.5}") == ["b:0.1", "d:2.5"]
            )
            #expect(
                try await calls.texts("type: 4 scores {max: 2.5 excludes_max: true reverse: true}") == [
                    "b:0.1", "a:-1.0",
                ]
            )
            #expect(try await calls.texts("type: 4 scores {offset: 1 limit: 1}") == ["b:0.1"])
            #expect(try await calls.pop("type: 4").elements.map(\.text) == ["a:-1.0"])
            #expect(try await calls.pop("type: 4 end: END_LAST count: 2").elements.map(\.text) == ["c:inf", "d:2.5"])
            #expect(try await calls.remove("type: 4 members: 'b'").version == 0)
        }
    }

    @Test(arguments: 1...4)
    func `pages return every element of a large collection once`(type: Int) async throws {
        try await GRPCHarness.run { grpc async throws in
            let (calls, members) = (ElementCalls(grpc), (0..<600).map { "m\($0)" })
            _ = try await calls.replace("type: \(type) " + members.map { "elements {member: '\($0)'}" }.joined())
            var (found, cursor, pages) = ([String](), UInt64(0), 0)
            repeat {
                let page = try await calls.read("page {cursor: \(cursor) limit: 50}")
                #expect(page.count == 600 && page.type.rawValue == type)
                found += page.elements.map(\.text)
                (cursor, pages) = (page.cursor, pages + 1)
            } while cursor != 0
            #expect(pages > 1)
            #expect(type == 2 ? found == members : found.sorted() == members.sorted())
        }
    }

    @Test func `a write takes effect only if its condition holds`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let calls = ElementCalls(grpc)
            let create = "type: 2 elements {member: 'a'} condition {absent: true}"
            let version = try await calls.replace(create).version
            let stale = "type: 2 condition {version: \(version + 1)}"
            #expect(await failure { _ = try await calls.replace(create) }?.reason == "CONDITION_FAILED")
            #expect(await failure { _ = try await calls.replace(stale + " elements {}") }?.reason == "CONDITION_FAILED")
            #expect(await failure { _ = try await calls.add(stale + " elements {}") }?.reason == "CONDITION_FAILED")
            #expect(await failure { _ = try await calls.remove(stale + " members: 'a'") }?.reason == "CONDITION_FAILED")
            #expect(await failure { _ = try await calls.pop(stale) }?.reason == "CONDITION_FAILED")
            let counted = await failure { _ = try await calls.increment("type: 1 condition {absent: true}") }
            #expect(counted?.reason == "CONDITION_FAILED")
            #expect(try await calls.pop("type: 2 condition {version: \(version)}").elements.map(\.text) == ["a"])
        }
    }

    @Test func `a repeated pop returns the same element and removes no other`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let calls = ElementCalls(grpc)
            _ = try await calls.add("type: 2 elements: [{member: 'a'}, {member: 'b'}, {member: 'c'}]")
            let opened: Kv_V1_OpenSessionResponse = try await grpc.call(.openSession, Kv_V1_OpenSessionRequest())
            let byToken = ElementCalls(grpc, ["idempotency-key": "t"])
            let bySession = ElementCalls(grpc, ["kv-session": "\(opened.session)", "kv-sequence": "1"])
            for _ in 0..<2 {
                #expect(try await byToken.pop("type: 2").elements.map(\.text) == ["a"])
                #expect(try await bySession.pop("type: 2 condition {present: true}").elements.map(\.text) == ["b"])
            }
            #expect(try await calls.texts("") == ["c"])
            #expect(await failure { _ = try await byToken.read("") }?.reason == "BAD_REQUEST")
        }
    }

    @Test func `calls for strings name a collection's type or refuse it`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let calls = ElementCalls(grpc)
            let version = try await calls.add("type: 3 elements {member: 'a'}").version
            for refused in [
                await failure { _ = try await grpc.get("k") },
                await failure { _ = try await calls.pop("type: 2") },
                await failure { _ = try await calls.read("type: 1 member: 'a'") },
            ] {
                #expect(refused?.code == .failedPrecondition && refused?.reason == "WRONG_TYPE")
            }
            let head = try Kv_V1_GetRequest(textFormatString: "key: 'k' without_value: true")
            let found: Kv_V1_GetResponse = try await grpc.call(.get, head)
            #expect(try found == .init(textFormatString: "found: true type: VALUE_TYPE_SET version: \(version)"))
            _ = try await grpc.put("s", "v")
            let pages: [Kv_V1_ScanResponse] = try await calls.stream(.scan, Kv_V1_ScanRequest())
            #expect(pages.flatMap(\.rows).map(\.type) == [.set, .string])
            #expect(pages.flatMap(\.rows).map(\.value) == [Data(), Data("v".utf8)])
        }
    }

    @Test func `a batch changes collections and strings together or not at all`() async throws {
        try await GRPCHarness.run { grpc async throws in
            func batch(_ operations: String...) async throws -> [Kv_V1_BatchResponse.Result] {
                let text = operations.map { "operations {\($0)}" }.joined()
                let response: Kv_V1_BatchResponse = try await grpc.call(
                    .batch,
                    Kv_V1_BatchRequest(textFormatString: text)
                )
                return response.results
            }
            let add = "add_elements {key: 'k' type: 4 elements {member: 'b' score: 2}}"
            let results = try await batch(
                "replace_elements {key: 'k' type: 4 elements: [{member: 'a' score: 1}, {member: 'z'}]}",
                add,
                "increment_element {key: 'k' type: 4 member: 'a' by: 2}",
                "remove_elements {key: 'k' type: 4 members: 'z'}",
                "pop_elements {key: 'k' type: 4}",
                "put {key: '{k}s' value: 'v'}",
                "read_elements {key: 'k'}"
            )
            try #require(results.count == 7)
            #expect((results[0].replaceElements.count, results[1].addElements.count) == (2, 3))
            #expect((results[2].incrementElement.number, results[3].removeElements.removed) == (3, 1))
            #expect(results[4].popElements.elements.map(\.text) == ["b:2.0"])
            #expect(results[6].readElements.elements.map(\.text) == ["a:3.0"])
            #expect(
                await failure { _ = try await batch(add, "pop_elements {key: '{k}s' type: 2}") }?.reason == "WRONG_TYPE"
            )
            let conditional = "pop_elements {key: 'k' type: 4 condition {present: true}}"
            #expect(await failure { _ = try await batch(add, conditional) }?.reason == "BAD_REQUEST")
            #expect(try await batch("read_elements {key: 'k'}")[0].readElements.elements.map(\.text) == ["a:3.0"])
        }
    }

    @Test func `a pipeline serves every call on elements`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let calls = ElementCalls(grpc)
            _ = try await calls.add("type: 3 elements {member: 'x'}")
            let request = try Kv_V1_PipelineRequest(
                textFormatString: """
                    calls {id: 0 replace_elements {key: 'z' type: 4 elements: [{member: 'a'}, {member: 'b'}]}}
                    calls {id: 1 add_elements {key: 'z' type: 4 elements {member: 'c'} condition {present: true}}}
                    calls {id: 2 increment_element {key: 'z' type: 4 member: 'a'}}
                    calls {id: 3 remove_elements {key: 'z' type: 4 members: 'b'}}
                    calls {id: 4 once {token: 't'} pop_elements {key: 'z' type: 4}}
                    calls {id: 5 once {token: 't'} pop_elements {key: 'z' type: 4}}
                    calls {id: 6 read_elements {key: 'k'}}
                    calls {id: 7 once {token: 'u'} read_elements {key: 'k'}}
                    calls {id: 8 get {key: 'k'}}
                    """
            )
            let messages: [Kv_V1_PipelineResponse] = try await calls.stream(.pipeline, request)
            let answers = messages.flatMap(\.answers).sorted { $0.id < $1.id }
            try #require(answers.count == 9)
            #expect((answers[0].replaceElements.count, answers[1].addElements.count) == (2, 3))
            #expect((answers[2].incrementElement.number, answers[3].removeElements.removed) == (1, 1))
            #expect(answers[4...5].map { $0.popElements.elements.map(\.text) } == [["c"], ["c"]])
            #expect(answers[6].readElements.elements.map(\.text) == ["x"])
            #expect(answers[6].valueBytes > 0, "elements count toward the limit of unread responses")
            #expect(answers[7...8].map(\.error.reason) == ["BAD_REQUEST", "WRONG_TYPE"])
        }
    }

    @Test func `invalid requests are refused before the service`() async throws {
        let service = FakeService(limits: RequestLimits(keyBytesMax: 4, valueBytesMax: 4))
        try await GRPCHarness.run(service: service) { grpc async throws in
            let calls = ElementCalls(grpc)
            func expect<Response>(_ reason: String, _ call: (String) async throws -> Response, _ texts: [String]) async
            {
                for text in texts {
                    #expect(await failure { _ = try await call(text) }?.reason == reason, "\(text.prefix(80))")
                }
            }
            let reads = [
                "member: 'a'", "type: 2 member: 'a'", "type: 1 indexes {}", "type: 2 indexes {reverse: true}",
                "type: 2 scores {}", "type: 4 scores {min: nan}", "type: 4 scores {limit: 10001}",
                "page {limit: 10001}", "page {cursor: 9223372036854775808}",
            ]
            await expect("BAD_REQUEST", calls.read, reads)
            let additions = [
                "elements {}", "type: 9 elements {}", "type: 1", "type: 3 elements {value: 'v'}",
                "type: 3 elements {score: 1}", "type: 4 elements {score: nan}", "type: 3 elements {} end: END_FIRST",
                "type: 2 elements {} end: 7", "type: 2 elements {expires_at_milliseconds: 1}",
                "type: 1 elements {expires_at_milliseconds: 99999999999999}",
            ]
            await expect("BAD_REQUEST", calls.add, additions)
            await expect("BAD_REQUEST", calls.remove, ["type: 3", "type: 2 members: ['a', 'b']"])
            await expect("BAD_REQUEST", calls.pop, ["type: 1", "type: 3 end: END_LAST", "type: 2 count: 10001"])
            await expect("BAD_REQUEST", calls.increment, ["type: 2", "type: 4 by_number: nan"])
            let tooMany = "type: 3 " + String(repeating: "elements {}", count: 10_001)
            await expect("TOO_LARGE", calls.replace, ["type: 3 elements {member: '12345'}", tooMany])
            await expect("TOO_LARGE", calls.add, ["type: 1 elements {value: '12345'}"])
            await expect("TOO_LARGE", calls.remove, ["type: 3 members: '12345'"])
            #expect(service.counts.requests == 0)
        }
    }

    @Test func `the elements of one request are limited to 16 MiB`() throws {
        var request = try Kv_V1_AddElementsRequest(textFormatString: "key: 'k' type: 2 elements: [{}, {}]")
        for index in 0..<2 { request.elements[index].member = Data(count: Limits.valueBytesMax / 2) }
        let reader = RequestReader(limits: RequestLimits(keyBytesMax: 4, valueBytesMax: Limits.valueBytesMax))
        let refusal = #expect(throws: GRPCFailure.self) {
            var batch = RequestBatch()
            _ = try reader.add(request, to: &batch, tag: 0)
        }
        #expect(refusal?.reason == "TOO_LARGE")
    }
}

/// Makes gRPC calls on the key `k`; the other request fields are given in protobuf's text format.
///
/// The type numbers are 1 for a hash, 2 for a list, 3 for a set and 4 for a sorted set.
private struct ElementCalls {
    let grpc: GRPCHarness
    let metadata: Metadata

    init(_ grpc: GRPCHarness, _ metadata: Metadata = [:]) {
        self.grpc = grpc
        self.metadata = metadata
    }

    func read(_ text: String) async throws -> Kv_V1_ReadElementsResponse {
        try await call(.readElements, Kv_V1_ReadElementsRequest.self, text)
    }

    func texts(_ text: String) async throws -> [String] { try await read(text).elements.map(\.text) }

    func replace(_ text: String) async throws -> Kv_V1_ReplaceElementsResponse {
        try await call(.replaceElements, Kv_V1_ReplaceElementsRequest.self, text)
    }

    func add(_ text: String) async throws -> Kv_V1_AddElementsResponse {
        try await call(.addElements, Kv_V1_AddElementsRequest.self, text)
    }

    func remove(_ text: String) async throws -> Kv_V1_RemoveElementsResponse {
        try await call(.removeElements, Kv_V1_RemoveElementsRequest.self, text)
    }

    func pop(_ text: String) async throws -> Kv_V1_PopElementsResponse {
        try await call(.popElements, Kv_V1_PopElementsRequest.self, text)
    }

    func increment(_ text: String) async throws -> Kv_V1_IncrementElementResponse {
        try await call(.incrementElement, Kv_V1_IncrementElementRequest.self, text)
    }

    /// Sends one message on a stream, and returns all responses.
    func stream<Response: Message>(_ method: GRPCMethod, _ request: some Message) async throws -> [Response] {
        let found = Mutex<[Response]>([])
        try await grpc.stream(method, metadata) { writer in
            try await writer.write(request)
        } receive: { (messages: RPCAsyncSequence<Response, any Error>) in
            for try await message in messages { found.withLock { $0.append(message) } }
        }
        return found.withLock { $0 }
    }

    private func call<Request: Message, Response: Message>(
        _ method: GRPCMethod,
        _: Request.Type,
        _ text: String
    ) async throws -> Response {
        try await grpc.call(method, Request(textFormatString: "key: 'k' " + text), metadata)
    }
}

extension Kv_V1_Element {
    /// The element as `member=value:score until expiry`, omitting empty parts.
    fileprivate var text: String {
        var text = String(decoding: member, as: UTF8.self)
        if !value.isEmpty { text += "=" + String(decoding: value, as: UTF8.self) }
        if score != 0 { text += ":\(score)" }
        if expiresAtMilliseconds != 0 { text += " until \(expiresAtMilliseconds)" }
        return text
    }
}
