/// A request to change which nodes hold which groups.
public enum PlacementChange: Sendable, Equatable {
    /// Turns placement on permanently, or changes the replica count.
    ///
    /// If `replicas` is nil, the current count is kept, but capped at 5.
    case turnOn(replicas: Int?)
    /// Keeps the placement driver from beginning new steps.
    case pause
    /// Ends a pause.
    case resume
    /// Allows the placement driver to divide groups that have served multi-slot requests.
    ///
    /// Such requests get slower afterwards.
    case agreeToDivide
    /// Moves one replica of a group to another node, and pins the group.
    case move(group: String, from: String, to: String)
    /// Prevents the balancer from moving a group.
    case pin(group: String)
    /// Allows the balancer to move a pinned group again.
    case unpin(group: String)
    /// Adds an empty group on the same nodes as another group.
    case addGroup(like: String)
    /// Removes a group that owns no shard.
    case removeGroup(String)
    /// Moves all data off a node, which stays a member.
    case drain(node: String)
    /// Lets a drained node hold data again.
    case cancelDrain(node: String)

    fileprivate var body: PlacementBody {
        switch self {
        case .turnOn(let replicas): PlacementBody(.on, replicas?.description)
        case .pause: PlacementBody(.pause)
        case .resume: PlacementBody(.resume)
        case .agreeToDivide: PlacementBody(.divide)
        case .move(let group, let from, let to): PlacementBody(.move, group, from, to)
        case .pin(let group): PlacementBody(.pin, group)
        case .unpin(let group): PlacementBody(.unpin, group)
        case .addGroup(let like): PlacementBody(.addGroup, like)
        case .removeGroup(let group): PlacementBody(.removeGroup, group)
        case .drain(let node): PlacementBody(.drain, node)
        case .cancelDrain(let node): PlacementBody(.cancelDrain, node)
        }
    }
}

extension KVClient {
    /// Reports which nodes hold each group, and what the placement driver is doing.
    ///
    /// If no endpoint can reach the driver, the result is one node's own view, and its `driver` is nil.
    ///
    /// - Throws: `ClientError` if no node answers.
    public func placement() async throws(ClientError) -> ClusterPlacement {
        let deadline = ContinuousClock.now + configuration.requestTimeout
        var failure: ClientError = .noHTTPEndpoint
        var ownView: ClusterPlacement?
        for endpoint in http.knownEndpoints where ContinuousClock.now < deadline {
            guard ownView == nil || configuration.httpEndpoints.contains(endpoint) else { break }
            do throws(ClientError) {
                // Allow extra time, because the node may have to ask the placement driver. Still cap the wait, so that
                // a frozen node cannot use up the whole deadline.
                let limit = min(left(deadline), configuration.connectTimeout * 3)
                let placement = try await ask(AdminRequest(\.placement.status), at: endpoint, within: limit)
                if placement.driver != nil || !placement.isEnabled { return placement }
                ownView = ownView ?? placement
            } catch {
                // A node's refusal is more informative than a later connection error.
                if case .httpStatus = failure { continue }
                failure = error
            }
        }
        guard let ownView else { throw failure }
        return ownView
    }

    /// Computes all steps that the placement driver would take from the current state.
    ///
    /// - Throws: `ClientError` if the leader of group 0 does not answer.
    public func placementPlan() async throws(ClientError) -> PlacementPlan {
        try await plan(AdminRequest(\.placement.plan), isReadOnly: true)
    }

    /// Records a change and returns the resulting plan, without waiting until it is carried out.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` with the reason if the cluster refuses the change.
    @discardableResult
    public func changePlacement(
        _ change: PlacementChange,
        isDryRun: Bool = false
    ) async throws(ClientError) -> PlacementPlan {
        var body = change.body
        if isDryRun { body.dryRun = true }
        return try await plan(AdminRequest(\.placement.change, body: body), isReadOnly: isDryRun)
    }

    private func plan(
        _ request: AdminRequest<PlacementPlan>,
        isReadOnly: Bool
    ) async throws(ClientError) -> PlacementPlan {
        do {
            let (answer, mayHaveBeenDone) = try await order(request)
            var plan = try request.response(in: answer) { .protocolViolation("cannot parse the placement plan: \($0)") }
            if mayHaveBeenDone, !isReadOnly { plan.isChanged = true }
            return plan
        } catch {
            if case .unknownOutcome(let reason) = error, isReadOnly { throw .unavailable(reason) }
            throw error
        }
    }
}
