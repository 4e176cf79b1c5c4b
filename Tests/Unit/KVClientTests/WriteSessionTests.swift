import Synchronization
import Testing

@testable import KVClient

struct WriteSessionTests {
    private func client(_ server: FakeServer, timeout: Duration = .seconds(300)) -> KVClient {
        var configuration = KVClient.Configuration(
            endpoints: [server.endpoint],
            requestTimeout: timeout,
            backOffMin: .milliseconds(1),
            backOffMax: .milliseconds(5)
        )
        configuration.repeatsWrites = true
        return KVClient(configuration)
    }

    @Test func `a write whose answer was lost is sent again under the same number`() async throws {
        let server = try await FakeServer.start { words, number in
            if words[1] == "OPEN" { return .reply(":7\r\n") }
            return number == 1 ? .close : .reply(":5\r\n")
        }
        let client = client(server)
        #expect(try await client.increment("n", by: 5) == 5)
        #expect(server.requests[1] == ["KV.SESSION", "DO", "7", "1", "1", "INCRBY", "n", "5"])
        #expect(server.requests[2] == server.requests[1])
        #expect(try await client.increment("n", by: 5) == 5)
        #expect(server.requests[3] == ["KV.SESSION", "DO", "7", "2", "2", "INCRBY", "n", "5"])
        await client.shutdown()
        try await server.stop()
    }

    @Test func `if no answer ever comes the outcome is unknown, and the session is not used again`() async throws {
        let opened = Mutex<Int>(0)
        let server = try await FakeServer.start { words, _ in
            guard words[1] == "OPEN" else { return words.last == "lost" ? .close : .reply("+OK\r\n") }
            let number = opened.withLock { count in
                count += 1
                return count
            }
            return .reply(":\(number)\r\n")
        }
        let client = client(server, timeout: .seconds(1))
        func failure(ofPutting value: String) async -> ClientError? {
            do { try await client.put("a", value) } catch { return error }
            return nil
        }
        // On a busy machine, the short timeout can end an attempt at any step, so both writes may need several.
        var (error, attempts) = (ClientError?.none, 0)
        repeat {
            (error, attempts) = (await failure(ofPutting: "lost"), attempts + 1)
        } while error?.isOutcomeUnknown == false && attempts < 300
        #expect(error?.isOutcomeUnknown == true)
        let abandoned = opened.withLock { $0 }
        while await failure(ofPutting: "kept") != nil, attempts < 600 { attempts += 1 }
        let sessions = server.requests.filter { $0.last == "kept" }.compactMap { Int($0[2]) }
        #expect(try #require(sessions.min()) > abandoned)
        await client.shutdown()
        try await server.stop()
    }

    @Test func `if a group is down, writes use one session for each slot`() async throws {
        let isLost = Atomic(true)
        let server = try await FakeServer.start { words, _ in
            if words[1] == "DO" { return isLost.exchange(false, ordering: .relaxed) ? .close : .reply(":1\r\n") }
            return .reply(words.count == 3 ? "-CLUSTERDOWN no leader\r\n" : words[3] == "a" ? ":7\r\n" : ":8\r\n")
        }
        let client = client(server)
        for key in ["a", "b", "{a}2"] { #expect(try await client.increment(key) == 1) }
        let expected = [
            "OPEN 600000 a", "DO 7 1 1 INCRBY a 1", "DO 7 1 1 INCRBY a 1", "OPEN 600000 b", "DO 8 1 1 INCRBY b 1",
            "DO 7 2 2 INCRBY {a}2 1",
        ]
        #expect(server.requests.filter { $0.count > 3 }.map { $0.dropFirst().joined(separator: " ") } == expected)
        await client.shutdown()
        try await server.stop()
    }

    @Test func `after a pause, one write tries to open a general session`() {
        let (sessions, start) = (WriteSessions(), ContinuousClock.now)
        let end = start + WriteSessions.generalPause
        sessions.pauseGeneral(at: start)
        #expect([start, end, end].map { sessions.shouldOpenGeneral(at: $0) } == [false, true, false])
        sessions.add(1, openedAt: end)
        #expect(sessions.shouldOpenGeneral(at: end))
    }

    @Test func `a refused write had no effect, and says so`() async throws {
        let server = try await FakeServer.start { words, _ in
            words[1] == "OPEN" ? .reply(":7\r\n") : .reply("-NOPERM no\r\n")
        }
        let client = client(server)
        await #expect(throws: ClientError.rejected(code: "NOPERM", message: "no")) { try await client.put("a", "b") }
        await client.shutdown()
        try await server.stop()
    }

    @Test func `more concurrent writes than one session can track use several sessions`() async throws {
        let sessions = WriteSessions()
        sessions.add(1, openedAt: .now)
        var taken: [WriteSessions.Stamp] = []
        while let stamp = sessions.take() { taken.append(stamp) }
        #expect(taken.count == WriteSessions.outstandingMax)
        #expect(taken.allSatisfy { $0.lowest == 1 })
        sessions.add(2, openedAt: .now)
        #expect(sessions.take()?.session == 2)
        sessions.finish(taken[0], isKnown: true)
        #expect(sessions.take() == WriteSessions.Stamp(session: 1, sequence: 129, lowest: 2))
    }

    @Test func `newer writes switch sessions before nodes would forget a slow write`() throws {
        let sessions = WriteSessions()
        sessions.add(1, openedAt: .now)
        let waiting = try #require(sessions.take())
        var last = waiting
        while let stamp = sessions.take() {
            sessions.finish(stamp, isKnown: true)
            last = stamp
        }
        #expect(last.sequence - waiting.sequence == WriteSessions.spanMax - 1)
        sessions.finish(waiting, isKnown: true)
        #expect(sessions.take()?.session == 1)
    }

    @Test func `a busy session is retired before an idle shard would expire it`() throws {
        let sessions = WriteSessions()
        let start = ContinuousClock.now
        func after(_ minutes: Int) -> ContinuousClock.Instant { start + .seconds(60 * minutes) }
        sessions.add(1, openedAt: start)
        for minute in 0...4 {
            let stamp = try #require(sessions.take(at: after(minute)))
            sessions.finish(stamp, isKnown: true)
        }
        // An outstanding write does not keep an old session open for new writes.
        let last = try #require(sessions.take(at: after(5)))
        #expect(sessions.take(at: after(6)) == nil)
        sessions.add(2, openedAt: after(6))
        sessions.finish(last, isKnown: true)
        #expect(sessions.take(at: after(6))?.session == 2)
    }
}
