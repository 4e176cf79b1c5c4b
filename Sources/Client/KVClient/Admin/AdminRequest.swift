import FoundationEssentials
package import KVAdminModel
import KVJSON

/// A request to a node's HTTP server, with the type of its response.
///
/// `KVClient.perform` sends it to the cluster, and `KVClient.ask` to each of several nodes.
package struct AdminRequest<Response: Decodable & Sendable>: Sendable {
    var method = "GET"
    /// The path and the query.
    var target: String
    var body: [UInt8]?
    var successStatus = 200
    /// The field of the JSON object that holds the response; nil if the object is the response.
    var wrapper: String?
}

extension AdminRequest {
    /// Creates the request for a row of `AdminOperations`.
    ///
    /// `values` fill the braces in the row's path, in order. A parameter of the query is left out if its value is nil.
    package init<Body>(
        _ row: AdminOperations.Row<Body, Response>,
        _ values: String...,
        query: KeyValuePairs<String, Any?> = [:],
        body: Body? = nil
    ) where Response: Encodable {
        let route = AdminOperations.table[keyPath: row]
        precondition(values.count == route.segments.count { $0.hasPrefix("{") }, "wrong values for \(route.path)")
        var values = values[...]
        let segments = route.segments.map { $0.hasPrefix("{") ? Self.escaped(values.removeFirst()) : String($0) }
        let parameters = query.compactMap { name, value in value.map { "\(name)=\(Self.escaped($0))" } }
        let path = AdminRoute.root + segments.joined(separator: "/")
        self.init(
            method: route.method.rawValue,
            target: parameters.isEmpty ? path : path + "?" + parameters.joined(separator: "&"),
            body: body as? [UInt8] ?? (body as? any Encodable).map(Self.json),
            successStatus: route.status,
            wrapper: route.wrapper
        )
    }

    private static func escaped(_ value: Any) -> String {
        HTTPAccess.percentEncoded(value as? [UInt8] ?? Array("\(value)".utf8))
    }

    /// Encodes the fields that are set; numbers are sent as text, which nodes of every release accept.
    private static func json(_ body: any Encodable) -> [UInt8] {
        var json = JSONText()
        json.object { json in
            for case (let name, let value?) in ResponseFields(of: body).all {
                if let flag = value as? Bool { json.field(name, flag) } else { json.field(name, "\(value)") }
            }
        }
        return json.utf8
    }

    /// Decodes the body of a success; `failure` makes the error if the body is malformed.
    func response(in body: [UInt8], or failure: (any Error) -> ClientError) throws(ClientError) -> Response {
        if let nothing = NoContent() as? Response { return nothing }
        return try Wrapped.value(in: body, field: wrapper, or: failure)
    }

    /// Decodes a node's answer.
    /// - Throws: `.httpStatus` unless the answer is a success.
    func response(in answer: HTTPAccess.Answer, from endpoint: Endpoint) throws(ClientError) -> Response {
        try response(in: answer.body(if: successStatus), or: endpoint.unexpectedJSON)
    }
}

extension KVClient {
    /// Decodes the answer to a request that is not an `AdminRequest`.
    static func decode<Value: Decodable>(_ answer: HTTPAccess.Answer, _ endpoint: Endpoint) throws(ClientError) -> Value
    {
        try Wrapped.value(in: answer.body(), field: nil, or: endpoint.unexpectedJSON)
    }
}

extension Endpoint {
    fileprivate func unexpectedJSON(_ error: any Error) -> ClientError {
        .protocolViolation("\(self): unexpected JSON: \(error)")
    }
}

/// A value that is either the whole JSON document, or the field that the configuration names.
private struct Wrapped<Value: Decodable>: DecodableWithConfiguration {
    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    let value: Value

    static func value(
        in body: [UInt8],
        field: String?,
        or failure: (any Error) -> ClientError
    ) throws(ClientError) -> Value {
        do { return try JSONDecoder().decode(Self.self, from: Data(body), configuration: field).value } catch {
            throw failure(error)
        }
    }

    init(from decoder: any Decoder, configuration field: String?) throws {
        if let field {
            value = try decoder.container(keyedBy: Key.self).decode(Value.self, forKey: Key(stringValue: field))
        } else {
            value = try decoder.singleValueContainer().decode(Value.self)
        }
    }
}

extension HTTPAccess.Answer {
    var isSuccess: Bool { (200..<300).contains(status) }

    /// The answer as an error.
    var refusal: ClientError { .httpStatus(status, message: HTTPAccess.message(self)) }

    func body(if expected: Int = 200) throws(ClientError) -> [UInt8] {
        guard status == expected else { throw refusal }
        return body
    }
}
