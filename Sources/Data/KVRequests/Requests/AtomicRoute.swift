import KVBase

// The rule for transactions and scripts: they continue only after an error that is the command's own. Every other error
// undoes them, so a new limit is safe by default.
//
// Only overlays enforce that rule, because a logged transaction must apply as it did in every earlier release. Every
// transaction that writes is therefore tried on overlays first.

extension ServiceError {
    /// Whether the error follows from the command and its keys alone, so that Redis would fail the command too.
    package var isCommandsOwn: Bool {
        switch code {
        case .wrongType, .notAnInteger, .notANumber, .notFound, .permissionDenied: true
        // These two codes are stored and sent for one of kv's own limits each, so they cannot be corrected.
        case .badRequest: !isApart
        case .outOfRange: self != Decision.Failure.decimalTooLarge.error
        default: false
        }
    }

    /// Replaces, in a trial, the stored errors that do not tell a number that is too large from bad input.
    package static var decimalPastLimits: ServiceError {
        ServiceError(.tooLarge, "value is not a valid float: decimal numbers below 10^21 are supported")
    }
}

extension Decision.Failure {
    /// The error for a request that is only tried, and is not logged if it is refused.
    package var errorInTrial: ServiceError { self == .storedDecimalPastLimits ? .decimalPastLimits : error }
}

extension Reply {
    /// The reply's error, if it undoes the transaction or script that made the request.
    package var refusal: ServiceError? { outcome == .failed && error?.isCommandsOwn == false ? error : nil }
}

/// How the requests of one transaction reach the log.
package enum AtomicRoute: Equatable, Sendable {
    /// The requests are in one slot, and run as one transaction without a trial.
    case transaction
    /// The leader executor tries the requests, and logs the writes unchanged.
    case tried
    /// The leader executor or the coordinator runs the requests.
    case computed
}

extension RequestBatch {
    /// Chooses the route for `items[first...]`; `layout` is evaluated only if the choice depends on it.
    package func atomicRoute(from first: Int, in layout: @autoclosure () -> ShardLayout) -> AtomicRoute {
        let (parts, slot) = (items[first...], items[first].slot)
        guard parts.allSatisfy(\.operation.mayBeInTransaction), !outgrowsTransaction(from: first) else {
            return .computed
        }
        guard parts.allSatisfy({ $0.slot == slot }) else { return .tried }
        return onlyReads(from: first) || layout().plantedBugs.contains(.logsWhatMayExceedLimit) ? .transaction : .tried
    }
}
