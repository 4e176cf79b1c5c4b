import Dispatch
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import KVDialing

/// A name server whose answers for the name `slow` wait for `release`.
private final class NameServer: Sendable {
    private let answer = Mutex<Result<String, NameError>>(.success("192.0.2.1"))
    private let gate = DispatchSemaphore(value: 0)
    let slowCount = Atomic(0)

    func give(_ next: Result<String, NameError>) { answer.withLock { $0 = next } }

    func release() { gate.signal() }

    func lookUp(_ name: String) -> Result<[SocketAddress], NameError> {
        if name == "slow" {
            slowCount.add(1, ordering: .relaxed)
            gate.wait()
        }
        return answer.withLock { $0 }.map { text in [try? SocketAddress(ipAddress: text, port: 0)].compactMap { $0 } }
    }
}

@Suite(.timeLimit(.minutes(5))) struct NameResolverTests {
    private let server = NameServer()
    private let loop = MultiThreadedEventLoopGroup.singleton.next()

    private func makeResolver(patience: TimeAmount = .hours(1)) -> NameResolver {
        NameResolver(patience: patience) { [server] name, _ in server.lookUp(name) }
    }

    /// Returns the first address, or the error.
    private func ask(_ resolver: NameResolver, _ name: String, within limit: TimeAmount = .hours(1)) async -> String {
        do {
            return try await resolver.addresses(of: name, within: limit, on: loop).get().first?.ipAddress ?? ""
        } catch {
            return "\(error)"
        }
    }

    @Test func `a name that gets no answer delays no other, and is looked up only once`() async throws {
        let resolver = makeResolver()
        for _ in 0..<20 {
            #expect(await ask(resolver, "slow", within: .milliseconds(1)) == NameError.noAnswer.description)
            #expect(await ask(resolver, "quick") == "192.0.2.1")
        }
        let joined = resolver.addresses(of: "slow", within: .hours(1), on: loop)
        server.release()
        #expect(try await joined.get().count == 1)
        #expect(server.slowCount.load(ordering: .relaxed) == 1)
    }

    @Test func `a slow look-up gives the last address, and serves later attempts`() async {
        let resolver = makeResolver(patience: .milliseconds(1))
        server.release()
        #expect(await ask(resolver, "slow") == "192.0.2.1")
        server.give(.success("192.0.2.2"))
        #expect(await ask(resolver, "slow") == "192.0.2.1")
        server.release()
        while await ask(resolver, "slow") != "192.0.2.2" {}
        server.release()
    }

    @Test func `the last address outlasts the name server, but not the name`() async {
        let resolver = makeResolver()
        for (answer, expected) in [
            (.success("192.0.2.1"), "192.0.2.1"), (.failure(.noAnswer), "192.0.2.1"), (.success("::1"), "::1"),
            (.failure(.unknownName), NameError.unknownName.description),
            (.failure(.noAnswer), NameError.noAnswer.description),
        ] as [(Result<String, NameError>, String)] {
            server.give(answer)
            #expect(await ask(resolver, "quick") == expected)
        }
    }

    @Test func `an IP address needs no look-up`() async {
        server.give(.failure(.noAnswer))
        for address in ["192.0.2.7", "::1"] { #expect(await ask(makeResolver(), address) == address) }
    }

    @Test func `the dialer finds the address at which a host listens`() async throws {
        let listener = try await ServerBootstrap(group: loop).bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(listener.localAddress?.port)
        let channel = try await Dialer.connect(host: "localhost", port: port, timeout: .minutes(1), on: loop) { $0 }
            .get()
        #expect(channel.remoteAddress?.ipAddress == "127.0.0.1")
        for open in [channel, listener] { try await open.close() }
    }

    /// glibc reports only the other query's answer if one of its two queries fails.
    @Test(arguments: [nil, "2001:db8::1"])
    func `a family keeps its addresses while only its queries fail`(_ six: String?) async throws {
        let four = Mutex<Result<String, NameError>>(.success("192.0.2.1"))
        let resolver = NameResolver(patience: .hours(1)) { _, family in
            let answer = four.withLock { $0 }
            if family == .inet, case .failure(let error) = answer { return .failure(error) }
            let texts = [family == .inet6 ? nil : try? answer.get(), family == .inet ? nil : six].compactMap { $0 }
            let found = texts.compactMap { try? SocketAddress(ipAddress: $0, port: 0) }
            return found.isEmpty ? .failure(.unknownName) : .success(found)
        }
        func hasFour() async -> Bool {
            let found = try? await resolver.addresses(of: "kv1", within: .hours(1), on: loop).get()
            return found?.contains { $0.ipAddress == "192.0.2.1" } == true
        }
        #expect(await hasFour())
        four.withLock { $0 = .failure(.noAnswer) }
        for _ in 0..<2 { #expect(await hasFour()) }
        four.withLock { $0 = .failure(.unknownName) }
        #expect(await !hasFour())
        four.withLock { $0 = .failure(.noAnswer) }
        #expect(await ask(resolver, "kv1") == six ?? NameError.noAnswer.description)
    }
}
