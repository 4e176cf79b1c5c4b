package import KVAdminModel
package import KVRequests

/// The code that answers one row of `AdminOperations`.
///
/// A handler runs in a task, after the user's right and the names in the query have been checked. It reports a refusal
/// by throwing a `ServiceError`. If that error is `notLeader` and names the leader, the request is forwarded there.
package struct AdminHandler: Sendable {
    package let route: AdminRoute
    /// Whether the handler checks the names in the query itself.
    package let checksQuery: Bool
    package let run: @Sendable (any AdminCall) async throws -> any Encodable & Sendable

    /// Creates a handler that reads the request's body itself, or needs none.
    package init<Request, Response>(
        _ row: AdminOperations.Row<Request, Response>,
        checksQuery: Bool = false,
        _ run: @escaping @Sendable (any AdminCall) async throws -> Response
    ) {
        (route, self.checksQuery) = (AdminOperations.table[keyPath: row], checksQuery)
        self.run = { try await run($0) }
    }

    /// Creates a handler that receives the decoded body.
    package init<Body: AdminBody, Response>(
        _ row: AdminOperations.Row<Body, Response>,
        _ run: @escaping @Sendable (Body, any AdminCall) async throws -> Response
    ) {
        self.init(row) { call in try await run(call.readBody(Body.self), call) }
    }
}

/// An administrator's request, as its handler sees it.
package protocol AdminCall: Sendable {
    /// The store, with the client's permissions.
    var service: any KeyValueService { get }
    var query: any QueryParameters { get }
    /// The segment that stands in the place of `{name}` in the row's path, as it was sent.
    func pathValue(_ name: String) -> String

    /// Reads a JSON body, and adds its fields to the audit line; unknown fields are refused.
    func readBody<Body: AdminBody>(_ type: Body.Type) async throws -> Body
    /// Reads a small body; the result is empty if the request has none.
    func readOptionalBytes() async throws -> [UInt8]
    /// Reads a required body; without a `timeout`, the listener's own applies.
    func readBytes(max bytesMax: Int, timeout: Duration?) async throws -> [UInt8]

    /// Says in the audit line what the request was about; the text must hold no secret.
    func note(subject: String)
    /// Says in the audit line that the request changes nothing.
    func noteDryRun()
}

/// Waits for the result of a call that takes a completion.
package func awaitResult<Value: Sendable>(
    _ call: (@escaping @Sendable (Result<Value, ServiceError>) -> Void) -> Void
) async throws(ServiceError) -> Value {
    try await awaitValue(call).get()
}

/// Waits for a call that passes an error or nil to its completion.
package func awaitSuccess(_ call: (@escaping @Sendable (ServiceError?) -> Void) -> Void) async throws(ServiceError) {
    if let error = await awaitValue(call) { throw error }
}

/// Waits for a call that passes a value to its completion.
package func awaitValue<Value: Sendable>(_ call: (@escaping @Sendable (Value) -> Void) -> Void) async -> Value {
    await withCheckedContinuation { continuation in call { continuation.resume(returning: $0) } }
}
