import COpenAPI
import KVRequests
import KVService
import Testing

@testable import KVHTTP

/// Keeps Sources/C/COpenAPI/openapi.json in step with the code.
struct OpenAPITests {
    private let text = String(cString: kv_openapi_json())
    private let document: JSONValue

    init() throws { document = try JSONValue(Array(text.utf8)) }

    private var operations: [(path: String, statuses: Set<String>)] {
        document["paths"].members.flatMap { path, item in
            item.members.filter { $0.key != "parameters" }.map { (path, Set($0.value["responses"].members.keys)) }
        }
    }

    @Test func `the file is served unchanged`() async throws {
        #expect(document["openapi"] == .string("3.1.0"))
        try await HTTPHarness.run { [text] http async throws in
            let answer = try await http.send(.get, "/openapi.json")
            #expect(answer.status == 200)
            #expect(answer.body == text)
        }
    }

    @Test func `the paths are the server's routes`() {
        let described = Set(document["paths"].members.keys)
        let routes = Set(Endpoint.allCases).subtracting([.unknown, .console, .query]).map(\.rawValue)
        #expect(Set(routes).subtracting(described) == [])
        #expect(described.isSuperset(of: ["/v1/session/{session}", "/v1/session/{session}/keep"]))
        // These endpoints also cover the paths below them.
        let parents = [Endpoint.session, .member, .user].map { $0.rawValue + "/" }
        #expect(described.subtracting(routes).filter { !parents.contains(where: $0.hasPrefix) } == [])
    }

    @Test func `an operation lists 401 and 403 unless it needs no login`() {
        #expect(HTTPServerContext.openPaths == ["/livez", "/readyz", "/healthz"])
        let refusals: Set = ["401", "403"]
        for (path, statuses) in operations {
            let expected = HTTPServerContext.openPaths.contains(path) ? [] : refusals
            #expect(statuses.intersection(refusals) == expected, "\(path)")
        }
    }

    @Test func `the statuses of the service's errors are listed`() {
        func expect(_ codes: [ServiceError.Code], _ method: String, _ endpoint: Endpoint) {
            for code in codes {
                let status = String(HTTPFailure(ServiceError(code, "")).status.code)
                #expect(
                    document["paths"][endpoint.rawValue][method]["responses"][status] != .null,
                    "\(endpoint) \(code)"
                )
            }
        }
        let writing: [ServiceError.Code] = [
            .badRequest, .tooLarge, .conflict, .noLeader, .overloaded, .diskFull, .unknownOutcome,
        ]
        expect(writing, "put", .key)
        expect(writing, "post", .batch)
        expect(writing + [.wrongType], "post", .collection)
        expect([.notFound, .wrongType, .noLeader, .timeout], "get", .key)
        expect([.compacted, .badPosition, .changesOff], "get", .changePage)
    }

    @Test func `the limits are the server's limits`() {
        func limit(_ endpoint: Endpoint) -> JSONValue? {
            let parameters = document["paths"][endpoint.rawValue]["get"]["parameters"].elements
            return parameters.first { $0["name"] == .string("limit") }?["schema"]["maximum"]
        }
        let elementsMax = JSONValue.number(String(CollectionOperation.elementsMax))
        #expect(limit(.collection) == elementsMax)
        #expect(limit(.collectionByQuery) == elementsMax)
        #expect(document["components"]["schemas"]["Elements"]["maxItems"] == elementsMax)
        #expect(limit(.changePage) == .number(String(ChangeLimits.pageEventsMax)))
    }

    @Test func `every placement order is described with its fields`() {
        let body = document["paths"][Endpoint.placement.rawValue]["post"]["requestBody"]
        let schemas = body["content"]["application/json"]["schema"]["oneOf"].elements
        #expect(
            schemas.map { $0["properties"]["change"]["const"] } == PlacementOrder.allCases.map { .string($0.rawValue) }
        )
        for (schema, order) in zip(schemas, PlacementOrder.allCases) {
            let fields = ["change"] + order.fields.map(\.rawValue)
            #expect(Set(schema["properties"].members.keys) == Set(fields + ["dryRun"]))
            #expect(schema["required"].elements == fields.filter { $0 != "replicas" }.map(JSONValue.string))
        }
    }

    @Test func `every reference has a target`() {
        var open = [document]
        while let value = open.popLast() {
            open += value.elements + value.members.values
            guard case .string(let reference) = value["$ref"] else { continue }
            let target = reference.split(separator: "/").dropFirst().reduce(document) { $0[String($1)] }
            #expect(target != .null, "\(reference)")
        }
    }
}

extension JSONValue {
    fileprivate var members: [String: JSONValue] { if case .object(let members) = self { members } else { [:] } }
    fileprivate var elements: [JSONValue] { if case .array(let elements) = self { elements } else { [] } }
    fileprivate subscript(name: String) -> JSONValue { members[name] ?? .null }
}
