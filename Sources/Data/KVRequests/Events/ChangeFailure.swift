/// Why a `ChangeQuery` failed.
///
/// If `error.isRetryable`, the same query may succeed later or at another node, and nothing is lost.
package struct ChangeFailure: Error, Sendable, Equatable {
    package var error: ServiceError
    /// The oldest position from which a query can start; set only if the error code is `compacted`.
    package var oldest: ChangePosition?

    package init(_ error: ServiceError) { self.error = error }

    /// Some changes after the query's position are no longer kept.
    package static func compacted(oldest: ChangePosition) -> ChangeFailure {
        let text =
            "the changes after this position are no longer kept; list the keys again and watch from the listing's position"
        var failure = ChangeFailure(ServiceError(.compacted, text))
        failure.oldest = oldest
        return failure
    }
}

extension ServiceError {
    package static let changesOff = ServiceError(
        .changesOff,
        "the change stream is off; turn it on with `kvctl changes keep --time 1h --bytes 1GiB`"
    )

    package static let futurePosition = ServiceError(
        .badPosition,
        "the position is ahead of this cluster's history; list the keys again and watch from the listing's position"
    )
}
