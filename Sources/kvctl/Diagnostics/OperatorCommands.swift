import ArgumentParser
import KVClient

// Commands that query all nodes in parallel: alarms, the log level and slow requests.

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
        await session.client.status().map { $0.map(\.alarms) }
    }

    func run() async throws {
        try await global.performOverHTTP { session in
            let deadline = ContinuousClock.now + global.timeout.duration
            var answers = await stand(session)
            var count: Int { answers.compactMap(\.value).joined().count }
            while action == "clear", ContinuousClock.now < deadline, count > 0 {
                try await Task.sleep(for: .milliseconds(200))
                answers = await stand(session)
            }
            let trouble = count > 0 ? CtlFailure.unhealthy(counted(count, "alarm")) : nil
            do {
                try showAnswers(answers, trouble: trouble) { endpoint, alarms in
                    alarms.isEmpty ? "\(endpoint): none\n" : alarms.map { "\(endpoint): \($0)\n" }.joined()
                }
            } catch CtlExit.partial where count > 0 {
                throw CtlExit.unhealthy
            }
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
        try await global.performOverHTTP(changing: level == nil ? nil : .administration) { session in
            try showAnswers(await session.client.logLevel(level)) { "\($0): \($1)\n" }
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
        try await global.performOverHTTP { session in
            try showAnswers(await session.client.slowRequests(limit: limit)) { endpoint, requests in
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
