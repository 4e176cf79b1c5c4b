import KVClient

extension NodeAnswer {
    var value: Value? { try? result.get() }
    var failure: ClientError? { if case .failure(let error) = result { error } else { nil } }

    func map<Other>(_ transform: (Value) -> Other) -> NodeAnswer<Other> {
        NodeAnswer<Other>(endpoint: endpoint, result: result.map(transform), elapsed: elapsed)
    }
}

/// One node's result in the JSON output.
private struct PerNode<Value: Encodable>: Encodable {
    let endpoint: String
    let error: String?
    let value: Value?
}

/// Returns a single error if the request failed on every node, so that the command can report a total failure.
///
/// A login failure takes precedence. Otherwise the errors must all be of the same kind, or the result is nil.
func commonFailure<Value>(_ answers: [NodeAnswer<Value>]) -> ClientError? {
    let failures = answers.compactMap(\.failure)
    guard let first = failures.first, failures.count == answers.count else { return nil }
    if let refusal = failures.first(where: \.isAboutLogin) { return refusal }
    let isSame = failures.allSatisfy { error in
        switch (first, error) {
        case (.httpStatus(let one, _), .httpStatus(let other, _)): one == other
        case (.cannotConnect, .cannotConnect): true
        default: false
        }
    }
    return isSame ? first : nil
}

/// Prints each node's response, and then the table's `footer`.
///
/// If a node did not respond, the command ends as `partial`, and otherwise with any `trouble`.
func showAnswers<Value: Encodable & Sendable>(
    _ answers: [NodeAnswer<Value>],
    trouble: CtlFailure? = nil,
    _ text: (Endpoint, Value) -> String,
    footer: () -> Void = {}
) throws {
    if let failure = commonFailure(answers) { throw failure }
    let nodes = answers.map {
        PerNode(endpoint: $0.endpoint.description, error: $0.failure?.description, value: $0.value)
    }
    try present(nodes, failure: .partial(ifAny: nodes.compactMap(\.error)) ?? trouble) {
        for answer in answers {
            switch answer.result {
            case .success(let value): write(text(answer.endpoint, value))
            case .failure(let error): write("\(answer.endpoint): \(error)\n")
            }
        }
        footer()
    }
}
