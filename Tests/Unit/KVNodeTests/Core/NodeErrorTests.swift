import KVEnvironment
import KVLog
import KVNodeCore
import KVReplication
import KVStorage
import Testing

struct NodeErrorTests {
    static let remedies: [(FileError.Reason, String)] = [
        (.permission, "owned and writable"), (.noSpace, "Free space"), (.exists, "must name directories"),
        (.other(20), "must name directories"), (.other(24), "ulimit -n"),
    ]

    @Test(arguments: remedies)
    func `a file operation that failed is told with what to do, whatever it belongs to`(
        _ reason: FileError.Reason,
        _ remedy: String
    ) {
        let error = FileError(.create, path: "/data", reason: reason)
        let errors: [any Error] = [
            error, IdentityStore.Failure.file(error), StorageError.file(error), LogError.file(error),
            LogError.segmentUnavailable(error), LogError.damaged(.inputOutput(error)), GroupStore.Failure.file(error),
        ]
        for error in errors {
            #expect(NodeError.remedy(forFileErrorIn: error)?.contains(remedy) == true, "\(error)")
        }
    }

    @Test func `what says itself what to do gets no second advice`() {
        #expect(NodeError.remedy(forFileErrorIn: IdentityStore.Failure.inUse(directory: "/data")) == nil)
        #expect(NodeError.remedy(forFileErrorIn: FileError(.read, path: "/data", reason: .inputOutput)) == nil)
    }
}
