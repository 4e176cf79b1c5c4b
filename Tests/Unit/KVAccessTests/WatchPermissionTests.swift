import KVAccess
import KVBase
import KVFakeService
import KVRequests
import KVService
import Synchronization
import Testing

@Suite struct WatchPermissionTests {
    private let service = FakeService()
    private let control = AccessControl(isDemanded: true)
    private let session: ClientSession

    init() throws {
        session = ClientSession(service, control)
        service.startChanges()
        grant("a/", "b/")
        session.begin(as: Principal("u", try #require(control.user("u"))))
    }

    private func grant(_ prefixes: String...) {
        var state = AccessState()
        let grants = prefixes.map { AccessGrant(.read, prefix: Array($0.utf8)) }
        _ = state.apply(.addUser("u", isAdministrator: false, passwordHash: "h", grants: grants))
        control.update(state)
    }

    /// Starts a watch on all keys, runs `change`, writes `key`, and returns the watch's result.
    private func answer(
        writing key: String,
        after change: () -> Void
    ) async throws -> Result<ChangePage, ChangeFailure>? {
        let answer = Mutex<Result<ChangePage, ChangeFailure>?>(nil)
        session.changes(ChangeQuery(waitMilliseconds: 1_000)) { result in answer.withLock { $0 = result } }
        change()
        _ = try await service.put(Array(key.utf8), [1])
        return answer.withLock { $0 }
    }

    @Test(arguments: [("", ["a/1", "a/2", "b/1"]), ("a", ["a/1", "a/2"]), ("a/2", ["a/2"])])
    func `a user hears only of the keys that the user may read`(prefix: String, expected: [String]) async throws {
        for key in ["a/1", "a/2", "ab", "b/1", "c/1"] { _ = try await service.put(Array(key.utf8), [1]) }
        let page = try await session.changes(ChangeQuery(ChangeFilter(prefixes: [Array(prefix.utf8)]), from: .oldest))
        #expect(page.events.map { String(decoding: $0.key, as: UTF8.self) } == expected)
    }

    @Test func `a watch of nothing readable is refused, and so is setting the retention`() async {
        let query = ChangeQuery(ChangeFilter(keys: [Array("a".utf8)], prefixes: [Array("c".utf8)]))
        let failure = await #expect(throws: ChangeFailure.self) { try await session.changes(query) }
        #expect(failure?.error.code == .permissionDenied)
        let error = await #expect(throws: ServiceError.self) { try await session.keepChanges(nil) }
        #expect(error?.code == .permissionDenied && service.keepsChanges)
    }

    @Test func `a prefix that is revoked during a wait is not told`() async throws {
        #expect(try await answer(writing: "b/1") { grant("a/") }?.get().events == [])
    }

    @Test func `a wait ends as soon as its user may read nothing`() {
        let code = Mutex<ServiceError.Code?>(nil)
        session.changes(ChangeQuery(waitMilliseconds: 60_000)) { result in
            if case .failure(let failure) = result { code.withLock { $0 = failure.error.code } }
        }
        grant()
        #expect(code.withLock { $0 } == .permissionDenied)
    }

    @Test func `a user who is removed during a wait hears nothing more`() async throws {
        let result = try await answer(writing: "a/1") { control.update(AccessState()) }
        #expect(#expect(throws: ChangeFailure.self) { try result?.get() }?.error.code == .unauthenticated)
    }

    @Test func `cancelling a task ends its wait`() async throws {
        let task = Task { [session] in try await session.changes(ChangeQuery(waitMilliseconds: 60_000)) }
        while service.waitingQueryCount == 0 { await Task.yield() }
        task.cancel()
        #expect(try await task.value.events == [] && service.waitingQueryCount == 0)
    }
}
