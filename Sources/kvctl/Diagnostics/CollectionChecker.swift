import KVClient
import KVEnvironment

/// Checks and repairs collections over one connection, with KV.CHECK and KV.REPAIR.
struct CollectionChecker: Sendable {
    enum State: String, Encodable {
        case damaged, repaired, unchecked
    }

    /// The number of checks in flight.
    private static let width = 16
    /// Concurrent writes can move an element behind a repair's cursor, so a repair may need another pass.
    private static let passesMax = 5
    private static let attemptsMax = 20
    /// The errors of an election or a busy node; every command that this type sends is safe to repeat.
    private static let transientCodes = ["CLUSTERDOWN", "TRYAGAIN", "OVERLOADED", "LOADING", "UNKNOWN"]

    let connection: RESPConnection
    let repairs: Bool

    /// Checks all keys of one type, reports those that are not known to be intact, and returns the number of keys.
    func check(
        _ type: KeyType,
        in database: Int,
        report: (_ key: [UInt8], State, _ error: String?) -> Void
    ) async throws -> Int {
        _ = try await ask(Self.words("SELECT \(database)"))
        var (cursor, count) = (Array("0".utf8), 0)
        repeat {
            let reply = try await ask(Self.words("SCAN") + [cursor] + Self.words("COUNT 1000 TYPE \(type.rawValue)"))
            guard case .array(let page) = reply, page.count == 2, let next = page[0].bytes,
                case .array(let listed) = page[1]
            else { throw ClientError.protocolViolation("SCAN answered \(reply)") }
            let keys = listed.compactMap(\.bytes)
            for start in stride(from: 0, to: keys.count, by: Self.width) {
                for key in try await suspects(among: keys[start...].prefix(Self.width)) {
                    if let (state, error) = try await examine(key) { report(key, state, error) }
                }
            }
            (cursor, count) = (next, count + keys.count)
        } while cursor != Array("0".utf8)
        return count
    }

    /// Checks several keys together, and returns those that are damaged or got an error.
    private func suspects(among keys: ArraySlice<[UInt8]>) async throws -> [[UInt8]] {
        let replies = try await keys.map(inParallel: .max) { try await connection.send(Self.words("KV.CHECK") + [$0]) }
        return zip(keys, replies).filter { $1 != .integer(0) }.map(\.0)
    }

    /// Checks one key, and repairs it if that is wanted; returns nil if the key is intact.
    private func examine(_ key: [UInt8]) async throws -> (State, error: String?)? {
        var state = State.unchecked
        do {
            guard try await isDamaged(key) else { return nil }
            state = .damaged
            guard repairs else { return (state, nil) }
            for _ in 0..<Self.passesMax {
                var cursor: Int64 = 0
                repeat { cursor = try await number("KV.REPAIR", key, String(cursor)) } while cursor != 0
                guard try await isDamaged(key) else { return (.repaired, nil) }
            }
            return (state, "damage remains after \(Self.passesMax) repairs; pause the writes to the key, and try again")
        } catch ClientError.rejected(let code, let message) where code != "NOAUTH" {
            return (state, "\(code) \(message)")
        }
    }

    private func isDamaged(_ key: [UInt8]) async throws -> Bool { try await number("KV.CHECK", key) != 0 }

    private func number(_ command: String, _ key: [UInt8], _ argument: String = "") async throws -> Int64 {
        let reply = try await ask(Self.words(command) + [key] + Self.words(argument))
        guard case .integer(let number) = reply else {
            throw ClientError.protocolViolation("\(command) answered \(reply)")
        }
        return number
    }

    private func ask(_ words: [[UInt8]]) async throws -> RESPValue {
        var attempts = 0
        while true {
            let reply = try await connection.send(words)
            guard case .error(let code, let message) = reply else { return reply }
            attempts += 1
            guard attempts < Self.attemptsMax, Self.transientCodes.contains(code) else {
                throw ClientError.rejected(code: code, message: message)
            }
            try await Task.sleep(for: .milliseconds(250))
        }
    }

    private static func words(_ line: String) -> [[UInt8]] { line.split(separator: " ").map { Array($0.utf8) } }
}
