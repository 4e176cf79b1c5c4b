import KVClient

/// Asks the survivors about a recovery until it has ended, through their restarts.
struct RecoveryRun {
    private static let interval = Duration.milliseconds(100)
    /// A node answers once all survivors have synced a file three times.
    private static let callLimit = Duration.seconds(20)

    /// The nodes that kvctl reached at the start, and that still serve their cluster or could do so.
    let answeringNodes: [String]
    private let client: KVClient
    private let deadline: ContinuousClock.Instant
    /// The nodes that answered at the start; the first is asked next.
    private var endpoints: [Endpoint]
    private var lastNews = ""
    private var isFinishing = false

    init(_ client: KVClient, limit: Duration) async throws {
        let answers = await client.status(within: .seconds(2))
        let running = answers.filter { $0.value?.isRemoved == false }
        guard !running.isEmpty else {
            throw answers.compactMap(\.failure).first { if case .httpStatus = $0 { true } else { false } }
                ?? ClientError.cannotConnect("no member answers")
        }
        let current = running.filter { $0.value?.isSuperseded == false }
        (self.client, deadline) = (client, .now + limit)
        endpoints = (current.isEmpty ? running : current).map(\.endpoint)
        answeringNodes = current.compactMap(\.value?.node)
    }

    /// Sends a request to one survivor after the other, until one of them gives a definite answer.
    mutating func ask(_ request: AdminRequest<ClusterRecovery>) async throws -> ClusterRecovery {
        while true {
            do { return try await askOnce(request) } catch let error as ClientError where Self.isPassing(error) {
                try await pause(after: error)
            }
        }
    }

    /// Waits until the survivors are known, and returns their preview or the reason why they have none.
    mutating func firstReport() async throws -> ClusterRecovery {
        while true {
            let report = try await ask(AdminRequest(\.recovery.preview))
            guard report.stage == .waiting else { return report }
            try await pause(report.detail)
        }
    }

    /// Accepts every preview that loses no more than `accepted`, and returns once all groups serve.
    ///
    /// `accepted` is nil if somebody else has started the recovery.
    mutating func finish(accepting accepted: ClusterRecovery?, keepsLaterWrites: Bool) async throws -> ClusterRecovery {
        isFinishing = true
        var hasBegun = accepted == nil
        var next = accepted
        while true {
            var report: ClusterRecovery
            if let known = next.take() {
                report = known
            } else {
                report = try await ask(AdminRequest(\.recovery.preview))
            }
            if report.plan != nil {
                guard let accepted, report.losesNoMore(than: accepted) else {
                    if printsTable { write("\n" + report.previewText()) }
                    throw CtlFailure.partial(
                        "the recovery has stopped, because it would now lose more than was accepted. Start the missing nodes"
                            + " if you can, and run the command again"
                    )
                }
                let body = RecoveryBody(
                    plan: report.plan,
                    acceptInconsistent: accepted.standbyInconsistency != nil,
                    acceptLostSlots: !accepted.lostSlots.isEmpty,
                    keepLaterWrites: keepsLaterWrites && report.hasLaterWrites
                )
                do {
                    report = try await askOnce(AdminRequest(\.recovery.accept, body: body))
                } catch let error as ClientError where Self.isPassing(error) || Self.isConflict(error) {
                    // The next preview shows whether the request took effect, or what has changed.
                    try await pause(after: error)
                    continue
                }
            }
            hasBegun = hasBegun || report.stage == .underWay || report.cluster != accepted?.cluster
            switch report.stage {
            case .serving where hasBegun || Set(accepted?.lostNodes ?? []).isDisjoint(with: report.survivors):
                return report
            case .serving:
                throw CtlFailure.partial("nothing was recovered, because lost nodes have returned: \(report.detail)")
            case .blocked: throw CtlFailure.partial("the recovery has stopped: \(report.detail)")
            case .electing: try await pause("waiting for the groups to elect their leaders")
            case .waiting, .underWay, .preview, .cancelled: try await pause(report.detail)
            }
        }
    }

    private mutating func askOnce(_ request: AdminRequest<ClusterRecovery>) async throws -> ClusterRecovery {
        let answers = await client.ask(request, of: [endpoints[0]], within: Self.callLimit)
        if let report = answers.first?.value { return report }
        endpoints.append(endpoints.removeFirst())
        throw answers.first?.failure ?? ClientError.closed
    }

    private static func isPassing(_ error: ClientError) -> Bool {
        switch error {
        case .cannotConnect, .connectionLost, .timedOut, .unavailable, .unknownOutcome: true
        case .httpStatus(let status, _): [429, 502, 503, 504].contains(status)
        default: false
        }
    }

    private static func isConflict(_ error: ClientError) -> Bool {
        if case .httpStatus(409, _) = error { true } else { false }
    }

    private mutating func pause(after error: ClientError) async throws {
        guard case .httpStatus(_, let text) = error else { return try await pause("waiting for the nodes to answer") }
        try await pause(text)
    }

    /// Prints the reason for waiting if it has changed, and throws if the time is over.
    private mutating func pause(_ news: String) async throws {
        guard ContinuousClock.now < deadline else {
            throw CtlFailure.unfinished(
                isFinishing
                    ? "the recovery has not ended (\(news)); run the command again to continue it"
                    : "the nodes gave no definite answer (\(news)), and this command started no recovery; run it again"
            )
        }
        if printsTable, news != lastNews { write(news + "\n", to: .standardError) }
        lastNews = news
        try await Task.sleep(for: Self.interval)
    }
}
