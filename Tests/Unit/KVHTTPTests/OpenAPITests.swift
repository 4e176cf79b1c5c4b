import COpenAPI
import KVAdminModel
import KVRequests
import KVService
import Testing

@testable import KVAdminHTTP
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

    /// The described operations, such as `GET /status`.
    private var described: Set<String> {
        let names = document["paths"].members.flatMap { path, item in
            item.members.keys.filter { $0 != "parameters" }.map { "\($0.uppercased()) \(path)" }
        }
        return Set(names)
    }

    private func operation(_ row: AdminRoute) -> JSONValue {
        document["paths"][row.path][row.method.rawValue.lowercased()]
    }

    /// The target of a reference; any other value is returned as it is.
    private func resolved(_ value: JSONValue) -> JSONValue {
        guard case .string(let reference) = value["$ref"] else { return value }
        return reference.split(separator: "/").dropFirst().reduce(document) { $0[String($1)] }
    }

    @Test func `the operations are the server's routes and the rows of administration`() async throws {
        try await HTTPHarness.run { [described] http async throws in
            let rows = AdminOperations.all.map { "\($0.method.rawValue) \($0.path)" }
            let fixed = (HTTPCall.routes + http.plugin.routes).map { "\($0.method.rawValue) \($0.path)" }
            let patterns = [
                "GET /v1/kv/{key}", "HEAD /v1/kv/{key}", "PUT /v1/kv/{key}", "DELETE /v1/kv/{key}",
                "POST /v1/kv/{key}/increment", "GET /v1/collections/{key}", "PUT /v1/collections/{key}",
                "POST /v1/collections/{key}", "DELETE /v1/collections/{key}", "DELETE /v1/session/{session}",
                "POST /v1/session/{session}/keep", "POST /v1/kv/{key}/append",
            ]
            let served = rows + fixed + patterns
            #expect(Set(served).subtracting(described) == [], "describe these in openapi.json")
            #expect(described.subtracting(served) == [], "nothing serves these")
            #expect(served.count == described.count, "a route is defined twice")
        }
    }

    @Test func `a row has the described parameters and status`() {
        for row in AdminOperations.all {
            let listed = (operation(row)["parameters"].elements + document["paths"][row.path]["parameters"].elements)
            let names = listed.map(resolved).filter { $0["in"] == .string("query") }.compactMap { $0["name"].text }
            #expect(Set(names) == row.parameters, "\(row.method) \(row.path)")
            let successes = operation(row)["responses"].members.keys.filter { $0.hasPrefix("2") }
            #expect(successes == [String(row.status)], "\(row.method) \(row.path)")
        }
    }

    @Test func `a row has the described body`() throws {
        for row in AdminOperations.all {
            let (body, type) = (resolved(operation(row)["requestBody"]), try #require(row as? any TypedRow).request)
            #expect((body == .null) == (type == Void.self), "\(row.method) \(row.path)")
            let schema = resolved(body["content"]["application/json"]["schema"])
            let names = ([schema] + schema["oneOf"].elements).flatMap { $0["properties"].members.keys }
            var fields: [String] = []
            if let type = type as? any AdminBody.Type {
                fields = ResponseFields(of: try type.init(json: Array("{}".utf8))).all.map(\.name)
            } else if type == BackupSchedule.self {
                fields = ResponseFields(of: BackupSchedule(destination: "")).all.map(\.name)
            }
            #expect(Set(names) == Set(fields), "\(row.method) \(row.path)")
        }
    }

    @Test func `only these rows are open to users who are not administrators`() {
        let open = AdminOperations.all.filter { $0.right != .administrator }
        #expect(
            open.map { "\($0.right) \($0.method.rawValue) \($0.path.dropFirst(AdminRoute.root.count))" } == [
                "ownUser PUT users/{name}/password", "backup POST snapshots", "backup GET snapshots/{id}",
                "backup DELETE snapshots/{id}", "backup GET log", "backup GET cluster-state", "backup GET backups",
                "backup POST backups",
            ]
        )
    }

    @Test func `an operation lists 401 and 403 unless it needs no login`() {
        #expect(Endpoint.openPaths == ["/livez", "/readyz", "/healthz"])
        let refusals: Set = ["401", "403"]
        for (path, statuses) in operations {
            let expected = Endpoint.openPaths.contains(path) ? [] : refusals
            #expect(statuses.intersection(refusals) == expected, "\(path)")
        }
    }

    @Test func `the statuses of the service's errors are listed`() {
        func expect(_ codes: [ServiceError.Code], _ method: String, _ endpoint: Endpoint) {
            for code in codes {
                let status = String(HTTPFailure(ServiceError(code, "")).status.code)
                #expect(
                    document["paths"][endpoint.label][method]["responses"][status] != .null,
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
            let parameters = document["paths"][endpoint.label]["get"]["parameters"].elements
            return parameters.first { $0["name"] == .string("limit") }?["schema"]["maximum"]
        }
        let elementsMax = JSONValue.number(String(ElementOperation.elementsMax))
        #expect(limit(.collection) == elementsMax)
        #expect(limit(.collectionByQuery) == elementsMax)
        #expect(document["components"]["schemas"]["Elements"]["maxItems"] == elementsMax)
        #expect(limit(.changePage) == .number(String(ChangeLimits.pageEventsMax)))
    }

    @Test func `every placement order is described with its fields`() {
        let body = document["paths"]["/admin/v1/placement"]["post"]["requestBody"]
        let schemas = body["content"]["application/json"]["schema"]["oneOf"].elements
        #expect(
            schemas.map { $0["properties"]["change"]["const"] } == PlacementOrder.allCases.map { .string($0.rawValue) }
        )
        for (schema, order) in zip(schemas, PlacementOrder.allCases) {
            let fields = ["change"] + order.fields
            #expect(Set(schema["properties"].members.keys) == Set(fields + ["dryRun"]))
            #expect(schema["required"].elements == fields.filter { $0 != "replicas" }.map(JSONValue.string))
        }
    }

    @Test func `every reference has a target`() {
        var open = [document]
        while let value = open.popLast() {
            open += value.elements + value.members.values
            guard case .string(let reference) = value["$ref"] else { continue }
            #expect(resolved(value) != .null, "\(reference)")
        }
    }
}

private protocol TypedRow {
    var request: Any.Type { get }
}

extension AdminOperation: TypedRow {
    fileprivate var request: Any.Type { Request.self }
}

extension JSONValue {
    fileprivate var text: String? { if case .string(let text) = self { text } else { nil } }
    fileprivate var members: [String: JSONValue] { if case .object(let members) = self { members } else { [:] } }
    fileprivate var elements: [JSONValue] { if case .array(let elements) = self { elements } else { [] } }
    fileprivate subscript(name: String) -> JSONValue { members[name] ?? .null }
}
