import KVRequests

/// The slow requests that protocol servers have reported, and that wait for the home scheduler.
///
/// Their number is limited, so that the work of recording them does not grow as the scheduler falls behind.
struct SlowReports {
    let capacity: Int
    private(set) var requests: [ServedRequest] = []
    private(set) var omittedCount = 0

    /// Adds a request; if there is no room, the request competes with one other request, and the slower one stays.
    mutating func add(_ request: ServedRequest) {
        guard requests.count == capacity else { return requests.append(request) }
        let rival = omittedCount % capacity
        if request.nanoseconds > requests[rival].nanoseconds { requests[rival] = request }
        omittedCount += 1
    }

    mutating func take() -> SlowReports { exchange(&self, with: SlowReports(capacity: capacity)) }
}
