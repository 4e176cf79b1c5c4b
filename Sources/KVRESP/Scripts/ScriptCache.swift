import Crypto
import KVBase
import KVScript
import Synchronization

/// A script that has been compiled.
final class CachedScript: Sendable {
    let source: [UInt8]
    let digest: String
    let code: Script
    /// Whether a run has met a collection, so that later runs go straight to the leader.
    let usesCollections = Atomic(false)

    init(_ source: [UInt8], _ digest: String) throws(RESPError) {
        let header = try ScriptHeader(source)
        var code: Script
        do throws(ScriptSyntaxError) {
            code = try Script(header.text)
        } catch {
            throw .line("ERR Error compiling script (new function): \(error.message)")
        }
        code.isReadOnly = header.writesNothing
        code.refusesCluster = header.refusesCluster
        self.source = source
        self.digest = digest
        self.code = code
    }
}

/// The scripts that clients of a listener sent, by their digests: EVALSHA names one instead of sending it.
///
/// Bounded: the oldest go. A client that finds its script gone sends it again, as after a restart of Redis.
final class ScriptCache: Sendable {
    private struct State {
        var scripts: [String: CachedScript] = [:]
        /// The digests, oldest first.
        var order: [String] = []
        var byteCount = 0
    }

    /// The longest script.
    static let scriptBytesMax = 64 * 1024
    private let scriptsMax: Int
    private let bytesMax: Int
    private let state = Mutex(State())

    init(scriptsMax: Int = 1_024, bytesMax: Int = 4 << 20) {
        self.scriptsMax = scriptsMax
        self.bytesMax = bytesMax
    }

    /// Forty hexadecimal digits, in small letters: SHA-1, which names a script and protects nothing.
    static func digest(_ source: [UInt8]) -> String {
        var hash = Insecure.SHA1()
        source.withUnsafeBytes { hash.update(bufferPointer: $0) }
        let digits = Array("0123456789abcdef".utf8)
        return String(
            decoding: hash.finalize().flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] },
            as: UTF8.self
        )
    }

    /// The script of a digest.
    func find(_ digest: String) -> CachedScript? { state.withLock { $0.scripts[digest] } }

    /// Reads a script, unless it is known, and keeps it.
    func compile(_ source: [UInt8]) throws(RESPError) -> CachedScript {
        guard source.count <= Self.scriptBytesMax else {
            throw .line("ERR the script is over the limit of \(Self.scriptBytesMax) bytes")
        }
        let digest = Self.digest(source)
        if let known = find(digest) { return known }
        let script = try CachedScript(source, digest)
        state.withLock { state in
            guard state.scripts[digest] == nil else { return }
            state.scripts[digest] = script
            state.order.append(digest)
            state.byteCount += source.count
            while state.order.count > scriptsMax || state.byteCount > bytesMax {
                let oldest = state.scripts.removeValue(forKey: state.order.removeFirst())
                state.byteCount -= oldest?.source.count ?? 0
            }
        }
        return script
    }

    func removeAll() { state.withLock { $0 = State() } }
}

/// Lets one script of a listener at a time work on a slot: they would only make each other start again.
final class ScriptGate: Sendable {
    private let waiting = Mutex<[Slot: [@Sendable () -> Void]]>([:])

    /// Calls `action` when its turn comes, at once where nobody is before it.
    func enter(_ slot: Slot, _ action: @escaping @Sendable () -> Void) {
        let isFree = waiting.withLock { waiting in
            guard waiting[slot] != nil else {
                waiting[slot] = []
                return true
            }
            waiting[slot]?.append(action)
            return false
        }
        if isFree { action() }
    }

    /// Lets the next one in.
    func leave(_ slot: Slot) {
        let next = waiting.withLock { waiting -> (@Sendable () -> Void)? in
            guard let queue = waiting[slot], !queue.isEmpty else {
                waiting[slot] = nil
                return nil
            }
            return waiting[slot]?.removeFirst()
        }
        next?()
    }
}
