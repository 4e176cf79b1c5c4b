import KVClient

/// Asks the cluster, without writing, whether the user may import some keys.
struct WriteRights {
    /// Keeps each script well below the limits of a script without keys.
    private static let batchKeysMax = 100
    /// Takes pairs of a command and a key, and returns the keys that are denied.
    private static let script = """
        local may, denied = redis.acl_check_cmd, {}
        for i = 1, #ARGV, 2 do
          local command, key, ok = ARGV[i], ARGV[i + 1]
          if command == 'SET' then ok = may(command, key, 1)
          else ok = may('MULTI') and may('EXEC') and may('DEL', key) and may(command, key, 1, 1) end
          if not ok then denied[#denied + 1] = key end
        end
        return denied
        """

    private let target: BlockingTarget
    private var arguments: [[UInt8]] = []
    /// The first stored key that the user may not write; no more keys are checked after it.
    private(set) var deniedKey: [UInt8]?
    /// Whether the cluster refused the question itself.
    private(set) var isUnknown = false

    init(_ target: BlockingTarget) { self.target = target }

    /// Adds a stored key to the next question; call `flush` after the last key.
    mutating func check(_ key: [UInt8], _ type: KeyType) throws {
        guard deniedKey == nil, !isUnknown else { return }
        arguments += [Array(type.loadingCommand.utf8), key]
        if arguments.count == 2 * Self.batchKeysMax { try flush() }
    }

    mutating func flush() throws {
        guard !arguments.isEmpty else { return }
        let reply = try target.ask(["EVAL_RO", Self.script, "0"].map { Array($0.utf8) } + arguments)
        (arguments, isUnknown, deniedKey) = ([], reply == nil, reply?.elements.first?.bytes)
    }
}
