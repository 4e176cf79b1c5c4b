import KVBase
import KVDigest
import KVScript
import Synchronization

/// A script or a library, with its digest and its flags.
final class CachedScript: Sendable {
    /// The maximum size of a script's source code, in bytes.
    static let bytesMax = 256 << 10

    let source: [UInt8]
    let digest: String
    let code: Script
    let flags: ScriptFlags
    /// Whether this node has sent the script to a leader; the first call has the source, which the leader probably lacks.
    let wasSent = Atomic(false)
    /// The expected size of the script's next answer, estimated from recent answers.
    let answerBytes = Atomic(0)

    /// Parses the shebang line, if any, but does not compile the script.
    init(_ source: [UInt8], isLibrary: Bool = false) throws(RESPError) {
        guard source.count <= Self.bytesMax else {
            throw .line("ERR the script is over the limit of \(Self.bytesMax) bytes; divide it into several")
        }
        let header = try ScriptHeader(source)
        flags = try (isLibrary ? nil : header)?.flags() ?? []
        self.source = source
        digest = ScriptCache.digest(source)
        code = Script(header?.text ?? source, digest: digest, isLibrary: isLibrary)
    }
}

/// The scripts that a listener's clients have sent, by digest, for EVALSHA.
///
/// The least recently used scripts are evicted. The scripts of SCRIPT LOAD are kept in `LoadedScripts` instead.
final class ScriptCache: Sendable {
    /// SENDABLE: changed only under the cache's lock.
    private final class Entry: @unchecked Sendable {
        let script: CachedScript
        var lastUse: UInt64 = 0
        /// When a client last sent the source, in milliseconds since 1970.
        var sentAt: UInt64 = 0

        init(_ script: CachedScript) { self.script = script }
    }

    private struct State {
        var scripts: [String: Entry] = [:]
        /// The entry that was used last; comparing with it costs far less than computing or hashing a digest.
        var latest: Entry?
        var uses: UInt64 = 0
        var byteCount = 0

        @discardableResult
        mutating func use(_ entry: Entry, sentAt: UInt64?) -> CachedScript {
            uses += 1
            (entry.lastUse, entry.sentAt, latest) = (uses, sentAt ?? entry.sentAt, entry)
            return entry.script
        }

        mutating func remove(_ digest: String) {
            byteCount -= scripts.removeValue(forKey: digest)?.script.source.count ?? 0
            latest = nil
        }
    }

    let engine = ScriptEngine(redisVersion: redisVersion)
    /// The Lua engine for functions.
    ///
    /// Scripts use a separate engine, so that SCRIPT FLUSH and FUNCTION FLUSH do not free each other's compiled code.
    let functionEngine = ScriptEngine(redisVersion: redisVersion)
    private let scriptsMax: Int
    private let bytesMax: Int
    private let state = Mutex(State())

    init(scriptsMax: Int = 1_024, bytesMax: Int = 4 << 20) {
        self.scriptsMax = scriptsMax
        self.bytesMax = bytesMax
    }

    /// The SHA-1 of the source in lower-case hexadecimal; it only names the script, and is not used for security.
    static func digest(_ source: [UInt8]) -> String {
        let hash = Digest.sha1(source)
        return String(unsafeUninitializedCapacity: 2 * hash.count) { text in
            for position in 0..<2 * hash.count {
                let digit = position.isMultiple(of: 2) ? hash[position / 2] >> 4 : hash[position / 2] & 15
                text[position] = digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10
            }
            return 2 * hash.count
        }
    }

    func find(_ digest: String, sentAt: UInt64? = nil) -> CachedScript? {
        state.withLock { state in state.scripts[digest].map { state.use($0, sentAt: sentAt) } }
    }

    func find(digest: UnsafeRawBufferPointer) -> CachedScript? {
        latest(sentAt: nil) { $0.code.digest.equals(digest) } ?? find(String(decoding: digest, as: UTF8.self))
    }

    private func latest(sentAt: UInt64?, if isWanted: (CachedScript) -> Bool) -> CachedScript? {
        state.withLock { state in
            guard let entry = state.latest, isWanted(entry.script) else { return nil }
            if let sentAt { entry.sentAt = sentAt }
            return entry.script
        }
    }

    var digests: [String] { state.withLock { Array($0.scripts.keys) } }

    /// Checks a script's syntax and caches the script, unless it is already cached.
    func compile(_ source: [UInt8], sentAt: UInt64 = 0) throws(RESPError) -> CachedScript {
        if source.count <= CachedScript.bytesMax, let known = find(Self.digest(source), sentAt: sentAt) { return known }
        let script = try check(source)
        keep(script, sentAt: sentAt)
        return script
    }

    /// Like `compile`, for a command's argument.
    func compile(argument source: UnsafeRawBufferPointer, sentAt: UInt64) throws(RESPError) -> CachedScript {
        if let known = latest(sentAt: sentAt, if: { $0.source.equals(source) }) { return known }
        return try compile(Array(source), sentAt: sentAt)
    }

    /// Checks the syntax of a script without keeping it.
    func check(_ source: [UInt8]) throws(RESPError) -> CachedScript {
        let script = try CachedScript(source)
        let job = ScriptJob(script.code, .compile)
        switch engine.run(job) {
        case .malformed(let reason): throw .own("ERR Error compiling script (new function): \(reason)")
        case .exceeded(let resource, _):
            throw .line("ERR compiling the script exceeded the limit of \(resource.limit(in: job.limits)); simplify it")
        default: return script
        }
    }

    func keep(_ script: CachedScript, sentAt: UInt64 = 0) {
        state.withLock { state in
            guard state.scripts[script.digest] == nil else { return }
            let entry = Entry(script)
            state.scripts[script.digest] = entry
            state.use(entry, sentAt: sentAt)
            state.byteCount += script.source.count
            while state.scripts.count > scriptsMax || state.byteCount > bytesMax,
                let oldest = state.scripts.values.min(by: { $0.lastUse < $1.lastUse })
            {
                state.remove(oldest.script.digest)
            }
        }
    }

    /// Removes the scripts that were sent before `time`, to apply a SCRIPT FLUSH that ran on another listener.
    func removeAll(sentBefore time: UInt64) {
        state.withLock { state in
            for (digest, entry) in state.scripts where entry.sentAt < time { state.remove(digest) }
        }
    }

    func removeAll() {
        state.withLock { $0 = State() }
        engine.removeAll()
    }
}

extension [UInt8] {
    /// Like `elementsEqual`, but without an early exit, so that the compiler compares many bytes at a time.
    fileprivate func equals(_ other: UnsafeRawBufferPointer) -> Bool {
        count == other.count && withUnsafeBytes { own in own.indices.reduce(0) { $0 | (own[$1] ^ other[$1]) } == 0 }
    }
}
