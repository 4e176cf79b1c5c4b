/// A row of `AdminOperations`, with the types of its two bodies.
///
/// `Request` is usually an `AdminBody`. It is `[UInt8]` for raw bytes, and `Void` if the request has no body.
///
/// SENDABLE: all properties are constants.
package final class AdminOperation<Request, Response: Codable & Sendable>: AdminRoute, @unchecked Sendable {}

/// A row of `AdminOperations`, without its types.
///
/// SENDABLE: all properties are constants.
package class AdminRoute: @unchecked Sendable {
    package enum Method: String {
        case get = "GET"
        case post = "POST"
        case put = "PUT"
        case delete = "DELETE"
    }

    /// The users who may send the request.
    package enum Right {
        case administrator
        /// Administrators, and users with the right to back up.
        case backup
        /// Administrators, and the user whom the path's `{name}` names, unless that user has ACL rules.
        case ownUser
    }

    /// Completes "User root …" for the console's list of events; a nil result leaves the request out of that list.
    package typealias Sentence = @Sendable (AuditedRequest) -> String?

    package static let root = "/admin/v1/"

    package let method: Method
    /// The segments of the path below `root`; a segment in braces stands for a value.
    package let segments: [Substring]
    /// The names that the query may have.
    package let parameters: Set<String>
    package let right: Right
    /// The HTTP status of a success.
    package let status: Int
    /// If this is set, the response is sent as the only field of an object, under this name.
    package let wrapper: String?
    /// Whether a node forwards the request to the leader if its handler fails with `notLeader`.
    package let isForwarded: Bool
    /// Nil for reads, which are not audited.
    package let sentence: Sentence?

    init(
        _ method: Method,
        _ path: String,
        query: Set<String> = [],
        right: Right = .administrator,
        status: Int = 200,
        wrappedIn wrapper: String? = nil,
        isForwarded: Bool = true,
        sentence: Sentence? = nil
    ) {
        (self.method, segments, parameters) = (method, path.split(separator: "/"), query)
        (self.right, self.status, self.wrapper) = (right, status, wrapper)
        (self.isForwarded, self.sentence) = (isForwarded, sentence)
    }

    /// The path as `openapi.json` spells it.
    package var path: String { Self.root + segments.joined(separator: "/") }

    /// The label of the operation's metrics, which is the path up to its first value.
    package var label: String { path.firstIndex(of: "}").map { String(path[...$0]) } ?? path }
}

/// The response of an operation that sends no body.
package struct NoContent: Codable, Sendable {
    package init() {}
}

/// A response that is sent as bytes, after their CRC32C as a little-endian u32.
package struct ChecksummedBytes: Codable, Sendable {
    package let bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }
}

/// A successful request as the audit log has it, and therefore without passwords and tokens.
package struct AuditedRequest {
    /// The node that ran the request.
    package let node: String
    /// The values in the path, the query and the body, by name.
    let values: [String: String]

    package init(node: String, values: [String: String]) { (self.node, self.values) = (node, values) }

    subscript(name: String) -> String { values[name] ?? "" }

    /// Whether a flag is set; a name without a value counts as set.
    func isOn(_ name: String) -> Bool { ["", "true", "1"].contains(values[name]) }
}
