/// The paths that a batch of runs with Redis sessions must take.
enum SessionCount: String, CaseIterable {
    case transaction = "EXECs that took effect"
    case watchFailed = "EXECs that failed after WATCH"
    case script = "scripts that took effect"
    case scriptFailed = "scripts that raised an error"
    case retry = "retries of session writes that had taken effect"
    case retryAfterWatch = "retries of transactions with WATCH"
    case blockingPop = "elements for blocking pops"
    case message = "messages received"
    case readAfterMessage = "reads of the write before a message"
    case keyCount = "key counts"
    case flush = "flushes of databases"
    case otherDatabase = "requests in database 1"
    case unknownOutcome = "requests with an unknown outcome"
    case lostSequenceAnswer = "sequences whose answer was lost"
    case refusedAtLimit = "requests refused at a limit"
    case refusedByCluster = "requests refused by the cluster"
    case parts = "parts of large writes"
    case diskRead = "blocks read from disk"
    case directReadAtHome = "direct reads on the home scheduler"
    case directReadOnLoop = "direct reads on another loop"
    case handedBackAtHome = "direct reads handed back on the home scheduler"
    case handedBackOnLoop = "direct reads handed back on another loop"
    case memoryWait = "replies sent while requests waited for memory"
    case inputHeld = "reads of a socket held back"
    case socketFull = "full sockets"
    case acrossGroups = "requests at the coordinator"
    case optionalSequence = "optional sequences at the coordinator"
    case writeInRound = "plain writes in rounds of the leader executor"
    case spreadCollection = "collections spread over pages"
    case explained = "histories that the model explains"
    /// Not required, and a batch fails if too many of its runs end like this.
    case undecided = "histories with too many orders to judge"
}

package enum SessionInvariant: String, Sendable {
    case replies = "a sequential model explains all replies"
    case wire = "each command gets one well-formed reply"
    case messages = "messages arrive once, in order, and only if their request took effect"
    case wakeups = "a blocked client gets the element that is pushed while it waits"
    case causes = "each refusal has a cause"
    case removal = "a value that a client removes reaches it"
    case stopping = "a refused write stops the later writes to its keys"
    case uploads = "no upload is left"
    case applied = "replicas apply what the leader computed"

    func violation(_ details: String) -> SimulationViolation { SimulationViolation(rawValue, details) }
}
