import Testing

@testable import KVOperations

struct ReplicaDeletionTests {
    private func deletion(after steps: ReplicaDeletion.Step...) -> ReplicaDeletion {
        var deletion = ReplicaDeletion()
        for step in steps { deletion.end(step, hasSucceeded: true) }
        return deletion
    }

    @Test func `nothing is marked until the copy of group 0 is durable`() {
        var deletion = deletion(after: .close)
        #expect(deletion.begin(isRemovalDurable: false, isInUse: false) == [])
        #expect(deletion.begin(isRemovalDurable: true, isInUse: false) == [.mark])
    }

    @Test func `a reader holds the data but not the log`() {
        var deletion = deletion(after: .close, .mark)
        #expect(deletion.begin(isRemovalDurable: true, isInUse: true) == [.forgetLog])
    }

    @Test func `a blocked log holds the mark but not the data`() {
        var deletion = deletion(after: .close, .mark)
        #expect(deletion.begin(isRemovalDurable: true, isInUse: false) == [.forgetLog, .removeData])
        deletion.end(.removeData, hasSucceeded: true)
        #expect(deletion.begin(isRemovalDurable: true, isInUse: false) == [])
        deletion.end(.forgetLog, hasSucceeded: true)
        #expect(deletion.begin(isRemovalDurable: true, isInUse: false) == [.removeMark])
    }

    @Test func `a failed step is repeated`() {
        var deletion = deletion(after: .close)
        _ = deletion.begin(isRemovalDurable: true, isInUse: false)
        deletion.end(.mark, hasSucceeded: false)
        #expect(deletion.begin(isRemovalDurable: true, isInUse: false) == [.mark])
    }
}
