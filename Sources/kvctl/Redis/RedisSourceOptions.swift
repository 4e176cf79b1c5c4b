import ArgumentParser
import FoundationEssentials

/// The options of `kvctl import` that apply only to a running Redis.
struct RedisSourceOptions: ParsableArguments {
    @Flag(help: "Change nothing; report the source's keys and commands, and what the cluster would refuse.")
    var check = false
    @Flag(help: "Change nothing; compare the source with the cluster, and list the keys that differ.")
    var verify = false
    @Option(help: ArgumentHelp("Use TLS, and present the client certificate in this file.", valueName: "file"))
    var fromCert: String?
    @Option(help: ArgumentHelp("Read the client certificate's key from this file.", valueName: "file"))
    var fromKey: String?
    @Option(help: ArgumentHelp("Import this master, if the sentinel monitors several.", valueName: "name"))
    var fromMaster: String?
    @Option(
        help: ArgumentHelp(
            "Read the sentinels' password, or name:password, from this file. Default: the master's login.",
            valueName: "file"
        )
    )
    var fromSentinelPasswordFile: String?
    @Flag(help: "Use SCAN and DUMP even if the source accepts replicas.") var scan = false
    @Flag(help: "Skip the last scan of --follow if the source hides its notify-keyspace-events, and you have set EA.")
    var trustNotifications = false

    var isGiven: Bool {
        [check, verify, scan, trustNotifications].contains(true)
            || [fromCert, fromKey, fromMaster, fromSentinelPasswordFile].contains { $0 != nil }
    }

    /// Reads the files that the options name, and combines them with the address in `--from`.
    func settings(from text: String, _ shared: ClusterSource, timeout: Duration) throws -> RedisConnector.Settings {
        var address = try RedisAddress(text)
        if let user = shared.fromUser { address.login.user = Array(user.utf8) }
        if let file = shared.fromPasswordFile {
            // Try the whole line first: Redis logs rejected names, and a name could be the start of a password.
            let user = address.login.user.map { String(decoding: $0, as: UTF8.self) }
            address.login = RedisLogin(trying: try PasswordFile(at: file).logins(as: user).reversed())
        } else if address.login.password == nil {
            address.login.password = ProcessInfo.processInfo.environment["REDISCLI_AUTH"].map { Array($0.utf8) }
        }
        var settings = RedisConnector.Settings(address: address, masterName: fromMaster, timeout: timeout)
        if let file = fromSentinelPasswordFile {
            settings.sentinelLogin = RedisLogin(trying: try PasswordFile(at: file).logins(as: nil))
        }
        guard address.usesTLS || shared.fromTls || shared.fromCa != nil || fromCert != nil else { return settings }
        let tls = try SourceTLS(authorityFile: shared.fromCa, certificateFile: fromCert, keyFile: fromKey)
        settings.tls = RedisTLS(tls, givenHost: address.endpoint.host)
        return settings
    }
}
