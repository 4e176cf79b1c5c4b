import ArgumentParser
import KVClient

// Commands that query all nodes in parallel: alarms, the log level and slow requests.

/// One node's result in the JSON output.
private struct PerNode<Value: Encodable>: Encodable {
    let endpoint: String
    let error: String?
    let value: Value?

    init(_ answer: NodeAnswer<Value>) where Value: Sendable {
        endpoint = answer.endpoint.description
        switch answer.result {
        case .success(let found): (error, value) = (nil, found)
        case .failure(let failure): (error, value) = (failure.description, nil)
        }
    }
}

/// Returns a single error if the request failed on every node, so that the command can report a total failure.
///
/// A login failure takes precedence. Otherwise the errors must all be of the same kind, or the result is nil.
func commonFailure<Value>(_ answers: [NodeAnswer<Value>]) -> ClientError? {
    let failures = answers.compactMap { answer -> ClientError? in
        if case .failure(let error) = answer.result { error } else { nil }
    }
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

/// Prints each node's response; the exit code is `partial` if a node did not respond.
func showAnswers<Value: Encodable & Sendable>(
    _ answers: [NodeAnswer<Value>],
    _ format: OutputFormat,
    trouble: String? = nil,
    _ text: (Endpoint, Value) -> String
) throws -> CtlExit {
    if let failure = commonFailure(answers) { throw failure }
    let nodes = answers.map { PerNode($0) }
    let isWhole = nodes.allSatisfy { $0.error == nil }
    switch format {
    case .json:
        let missing = nodes.compactMap(\.error).joined(separator: "; ")
        let isWell = isWhole && trouble == nil
        let (code, message) = isWhole ? ("unhealthy", trouble ?? "") : ("partial", missing)
        try writeJSON(nodes, ok: isWell, error: isWell ? nil : .init(code: code, message: message))
    case .table:
        for answer in answers {
            switch answer.result {
            case .success(let value): write(text(answer.endpoint, value))
            case .failure(let error): write("\(answer.endpoint): \(error)\n")
            }
        }
    }
    return isWhole ? .ok : .partial
}

struct AlarmCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alarm",
        abstract: "List the alarms of all nodes. Exit with 6 if any alarm is active.",
        discussion: """
            Alarms clear automatically when their cause is gone. 'clear' only waits for that, for up to --timeout. \
            docs/operations/alarms.md explains what to do about each alarm.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Argument(help: "Choose the action: list or clear.", completion: .list(["list", "clear"])) var action = "list"

    func validate() throws {
        guard ["list", "clear"].contains(action) else { throw ValidationError("'\(action)': expected list or clear") }
    }

    private func stand(_ session: Session) async -> [NodeAnswer<[String]>] {
        await session.client.status().map { answer in
            NodeAnswer(endpoint: answer.endpoint, result: answer.result.map(\.alarms), elapsed: answer.elapsed)
        }
    }

    func run() async throws {
        try await global.perform { session in
            try session.requireHTTP()
            let deadline = ContinuousClock.now + global.timeout.duration
            var answers = await stand(session)
            while action == "clear", ContinuousClock.now < deadline,
                answers.contains(where: { answer in
                    if case .success(let alarms) = answer.result { !alarms.isEmpty } else { false }
                })
            {
                try await Task.sleep(for: .milliseconds(200))
                answers = await stand(session)
            }
            let count = answers.reduce(0) { count, answer in
                guard case .success(let alarms) = answer.result else { return count }
                return count + alarms.count
            }
            let exit = try showAnswers(
                answers,
                global.output,
                trouble: count > 0 ? "\(count) alarm\(count == 1 ? "" : "s")" : nil
            ) { endpoint, alarms in
                alarms.isEmpty ? "\(endpoint): none\n" : alarms.map { "\(endpoint): \($0)\n" }.joined()
            }
            return count > 0 ? .unhealthy : exit
        }
    }
}

struct LogLevelCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log-level",
        abstract: "Show or change the nodes' log level. A change lasts until the node restarts.",
        discussion: "To change only some nodes, select them with --http-endpoints."
    )

    @OptionGroup var global: GlobalOptions
    @Argument(
        help: "Set the level to trace, debug, info, notice, warning, error or critical. Omit it to show the level."
    )
    var level: String?

    func run() async throws {
        try await global.perform(changing: level == nil ? nil : .administration) { session in
            try session.requireHTTP()
            return try showAnswers(await session.client.logLevel(level), global.output) { "\($0): \($1)\n" }
        }
    }
}

struct SlowCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "slow",
        abstract: "Show recent requests that exceeded logging.slow_request, with their commands, keys and users."
    )

    @OptionGroup var global: GlobalOptions
    @Option(name: .long, help: "Show this many requests per node, up to 128.") var limit = 10

    func validate() throws {
        guard (1...128).contains(limit) else { throw ValidationError("--limit must be a number from 1 to 128") }
    }

    func run() async throws {
        try await global.perform { session in
            try session.requireHTTP()
            return try showAnswers(await session.client.slowRequests(limit: limit), global.output) {
                endpoint,
                requests in
                requests.isEmpty ? "\(endpoint): nothing was slow\n" : table(endpoint, requests)
            }
        }
    }

    private func table(_ endpoint: Endpoint, _ requests: [SlowRequest]) -> String {
        requests.map { request in
            let stages = ["queue", "lock", "propose", "sync", "replicate", "apply"].compactMap { name in
                request.stagesUs[name].map { "\(name) \(milliseconds($0))" }
            }
            var details = request.user.map { ["user \($0)"] } ?? []
            if !request.stagesUs.isEmpty { details.append(stages.joined(separator: ", ")) }
            if !request.stagesUs.isEmpty || request.requests > 1 { details.append("\(request.requests) together") }
            let words = [request.command ?? request.operation, request.key].filter { !$0.isEmpty }
            return "\(endpoint): \(milliseconds(request.totalUs)) ms  \(words.joined(separator: " "))"
                + "  (\(details.joined(separator: "; ")))\n"
        }.joined()
    }

    private func milliseconds(_ microseconds: UInt64) -> String {
        "\(microseconds / 1_000).\((microseconds % 1_000) / 100)"
    }
}
