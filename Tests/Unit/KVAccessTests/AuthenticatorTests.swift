import Dispatch
import KVAccess
import KVBase
import KVRequests
import KVService
import Synchronization
import Testing

/// A "hash" that costs nothing and counts how often it is computed.
private final class CountingHasher: PasswordHashing {
    let count = Mutex(0)

    func hash(_ password: [UInt8]) -> String? { "h:" + String(decoding: password, as: UTF8.self) }

    func verify(_ password: [UInt8], against hash: String) -> Bool {
        count.withLock { $0 += 1 }
        return self.hash(password) == hash
    }
}

/// A pool that holds its jobs until the test calls `run`.
private final class HeldJobs: Sendable {
    private let waiting = Mutex<[@Sendable () -> Void]>([])

    func add(_ job: @escaping @Sendable () -> Void) { waiting.withLock { $0.append(job) } }

    func run() {
        while let job = waiting.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) { job() }
    }
}

@Suite struct AuthenticatorTests {
    private let hasher = CountingHasher()
    private let control = AccessControl()
    private let time = TestTime()
    private let authenticator: Authenticator

    private final class TestTime: Sendable {
        let now = Mutex<UInt64>(0)
    }

    init() {
        let time = time
        authenticator = Authenticator(
            control,
            hasher: hasher,
            key: Array(repeating: 1, count: 32),
            now: { time.now.withLock { $0 } },
            pool: { $0() }
        )
        var state = AccessState()
        _ = state.apply(.bootstrap("root", hash: "h:rootroot", isRecovery: false))
        _ = state.apply(.addUser("app", isAdministrator: false, passwordHash: "h:appappapp", grants: []))
        control.update(state)
    }

    @Test func `before there are users nobody's password is called wrong, and trying locks nobody out`() async throws {
        let control = AccessControl(isDemanded: true)
        let authenticator = Authenticator(control, hasher: hasher, key: [1], now: { 0 }, pool: { $0() })
        for _ in 0..<50 {
            let error = try await #require(throws: ServiceError.self) {
                _ = try await authenticator.prove("root", password: Array("rootroot".utf8), from: "10.0.0.1:5")
            }
            #expect(error.code == .unavailable && error.message.contains("auth.bootstrap_file"))
        }
        #expect(hasher.count.withLock { $0 } == 0)
        guard case .failure(let error) = authenticator.prove(token: "kv1.x", from: "10.0.0.1:5") else {
            Issue.record("a token was believed")
            return
        }
        #expect(error.code == .unavailable)
        var state = AccessState()
        _ = state.apply(.bootstrap("root", hash: "h:rootroot", isRecovery: false))
        control.update(state)
        #expect(
            try await authenticator.prove("root", password: Array("rootroot".utf8), from: "10.0.0.1:5").name == "root"
        )
    }

    private func authenticator(
        _ jobs: HeldJobs,
        _ settings: Authenticator.Settings = Authenticator.Settings()
    ) -> Authenticator {
        Authenticator(control, hasher: hasher, settings: settings, key: [1], now: { 0 }, pool: jobs.add)
    }

    private func change(_ command: AccessCommand) {
        var state = control.current
        _ = state.apply(command)
        control.update(state)
    }

    @Test func `a proven password is not hashed again`() async throws {
        for _ in 0..<5 {
            let principal = try await authenticator.prove("app", password: Array("appappapp".utf8), from: "a")
            #expect(principal.name == "app")
        }
        #expect(hasher.count.withLock { $0 } == 1)
    }

    @Test func `who logs in at the same moment as others hears an answer like them`() {
        let jobs = HeldJobs()
        let answers = Mutex(0)
        var settings = Authenticator.Settings()
        settings.failuresMax = 100_000
        let lagging = authenticator(jobs, settings)
        for round in 1...500 {
            DispatchQueue.concurrentPerform(iterations: 4) { _ in
                lagging.prove("app", password: Array("wrong-\(round)".utf8), from: "a") { _ in
                    answers.withLock { $0 += 1 }
                }
            }
            jobs.run()
            #expect(answers.withLock { $0 } == 4 * round)
        }
    }

    @Test func `a changed password makes the old one worthless at once`() async throws {
        _ = try await authenticator.prove("app", password: Array("appappapp".utf8), from: "a")
        change(.setPassword("app", hash: "h:other-one"))
        await #expect(throws: ServiceError.self) {
            _ = try await authenticator.prove("app", password: Array("appappapp".utf8), from: "a")
        }
    }

    @Test func `a wrong password, an unknown name and a removed user are told the same`() async {
        change(.addUser("gone", isAdministrator: false, passwordHash: "h:gonegone", grants: []))
        change(.removeUser("gone"))
        for (name, password) in [("app", "wrong"), ("nobody", "appappapp"), ("gone", "gonegone"), ("", "")] {
            do {
                _ = try await authenticator.prove(name, password: Array(password.utf8), from: name)
                Issue.record("\(name) was let in")
            } catch {
                #expect(error.code == .unauthenticated)
                #expect(error.message == "the user name or the password is wrong")
            }
        }
        // Each attempt computed a hash, so timing does not reveal which users exist.
        #expect(hasher.count.withLock { $0 } == 4)
    }

    @Test func `after ten failures an address waits, while who is proven already does not`() async throws {
        _ = try await authenticator.prove("app", password: Array("appappapp".utf8), from: "b")
        for number in UInt8(0)..<10 { _ = try? await authenticator.prove("app", password: [number], from: "a") }
        // Repeating a recently rejected password fails without counting as a new attempt.
        for _ in 0..<50 { _ = try? await authenticator.prove("app", password: [1], from: "b") }
        let hashes = hasher.count.withLock { $0 }
        do {
            _ = try await authenticator.prove("root", password: Array("rootroot".utf8), from: "a")
            Issue.record("let in")
        } catch {
            #expect(error.code == .overloaded)
        }
        #expect(hasher.count.withLock { $0 } == hashes)
        _ = try await authenticator.prove("app", password: Array("appappapp".utf8), from: "c")
        time.now.withLock { $0 += 3_000_000_000 }
        _ = try await authenticator.prove("root", password: Array("rootroot".utf8), from: "a")
    }

    @Test func `who guesses a name does not keep its owner out, unless many do`() async throws {
        for number in UInt8(0)..<50 { _ = try? await authenticator.prove("app", password: [number], from: "10.0.0.1") }
        _ = try await authenticator.prove("app", password: Array("appappapp".utf8), from: "10.0.0.2")
        change(.setPassword("app", hash: "h:other-one"))
        // An address with a failed login of its own is throttled too.
        _ = try? await authenticator.prove("app", password: [1, 2], from: "10.0.0.3")
        do {
            _ = try await authenticator.prove("app", password: Array("other-one".utf8), from: "10.0.0.3")
            Issue.record("let in")
        } catch {
            #expect(error.code == .overloaded)
        }
        for number in 0..<200 { _ = try? await authenticator.prove("app", password: [9], from: "10.0.1.\(number)") }
        for number in 0..<200 {
            _ = try? await authenticator.prove("app", password: [UInt8(number), 9], from: "10.0.2.\(number)")
        }
        let hashes = hasher.count.withLock { $0 }
        #expect(hashes < 130, "\(hashes)")
        await #expect(throws: ServiceError.self) {
            _ = try await authenticator.prove("app", password: Array("other-one".utf8), from: "10.0.0.4")
        }
    }

    @Test func `all addresses of one IPv6 network count as one`() async throws {
        for number in 0..<30 {
            let address = "2001:db8:1:2:\(number)::\(number)"
            _ = try? await authenticator.prove("u\(number)", password: [1], from: address)
        }
        #expect(hasher.count.withLock { $0 } == 10)
        _ = try await authenticator.prove("app", password: Array("appappapp".utf8), from: "2001:db8:1:3::1")
        _ = try await authenticator.prove("root", password: Array("rootroot".utf8), from: "::1")
    }

    /// Starts all logins before any is checked, and returns the user names or error codes in the order of the answers.
    private func logInTogether(
        _ logins: [(name: String, password: String, address: String)],
        _ settings: Authenticator.Settings = Authenticator.Settings()
    ) -> [String] {
        let jobs = HeldJobs()
        let lagging = authenticator(jobs, settings)
        let outcomes = Mutex<[String]>([])
        for (name, password, address) in logins {
            lagging.prove(name, password: Array(password.utf8), from: address) { result in
                let text = if case .failure(let error) = result { error.code.rawValue } else { name }
                outcomes.withLock { $0.append(text) }
            }
        }
        jobs.run()
        return outcomes.withLock { $0 }
    }

    @Test(arguments: [true, false]) func `right passwords wait their turn and succeed`(shareAddress: Bool) {
        let names = (0..<200).map { "u\($0)" }
        for name in names { change(.addUser(name, isAdministrator: false, passwordHash: "h:\(name)", grants: [])) }
        #expect(logInTogether(names.map { ($0, $0, shareAddress ? "a" : $0) }) == names)
    }

    @Test func `parallel guesses get ten checks, and delay another address by one`() {
        let guesses = (0..<100).map { ("app", $0 == 10 ? "appappapp" : "guess\($0)", "a") }
        let outcomes = logInTogether(guesses + [("root", "rootroot", "b")])
        #expect(outcomes.prefix(2) == ["unauthenticated", "root"])
        #expect(outcomes.count { $0 == "overloaded" } == 90 && !outcomes.contains("app"))
        #expect(hasher.count.withLock { $0 } == 11)
    }

    @Test func `the queue of logins is bounded, and one address cannot fill it`() {
        var settings = Authenticator.Settings()
        (settings.waitingMax, settings.waitingPerAddressMax) = (3, 2)
        let logins = [("x", "1", "a"), ("x", "2", "a"), ("x", "3", "a"), ("root", "rootroot", "b"), ("x", "4", "c")]
        #expect(
            logInTogether(logins, settings) == [
                "overloaded", "overloaded", "unauthenticated", "root", "unauthenticated",
            ]
        )
    }

    @Test func `many connections that come at once with one password are one attempt`() {
        let logins = (0..<70).map { ("app", $0 < 50 ? "appappapp" : "wrong", "a") }
        #expect(logInTogether(logins) == (0..<70).map { $0 < 50 ? "app" : "unauthenticated" })
        #expect(hasher.count.withLock { $0 } == 2)
    }

    @Test func `a token proves its owner until it is removed`() throws {
        let token = AccessToken(id: 0xab, secret: Array(0..<32))
        #expect(AccessToken(token.text) == token)
        change(.addToken("app", id: token.id, digest: token.digest))
        #expect(try authenticator.prove(token: token.text, from: "a").get().name == "app")
        var other = token.text
        other.removeLast()
        for text in [other + "0", other, "kv1..", "", "kv1.00000000000000ab." + String(repeating: "z", count: 64)] {
            #expect(throws: ServiceError.self) { try authenticator.prove(token: text, from: text).get() }
        }
        change(.removeToken("app", id: token.id))
        #expect(throws: ServiceError.self) { try authenticator.prove(token: token.text, from: "a").get() }
    }

    @Test func `a right token is heard however often others behind its address failed`() throws {
        let token = AccessToken(id: 0xab, secret: Array(0..<32))
        change(.addToken("app", id: token.id, digest: token.digest))
        for _ in 0..<30 {
            #expect(throws: ServiceError.self) { try authenticator.prove(token: "wrong", from: "a").get() }
        }
        #expect(try authenticator.prove(token: token.text, from: "a").get().name == "app")
    }

    @Test func `a session ends for who was removed, and for old credentials`() throws {
        change(.enable(true))
        let session = ClientSession(RecordingService(), control)
        #expect(session.isLocked)
        session.begin(as: Principal("app", try #require(control.user("app"))))
        #expect(!session.isLocked && !session.isAdministrator)
        change(.setAdministrator("app", true))
        #expect(session.isAdministrator)
        change(.setPassword("app", hash: "h:new-password"))
        #expect(session.isLocked)
    }
}
