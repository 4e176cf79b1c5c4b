import ArgumentParser
import KVClient
import KVSetup

struct CertificatesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certificates",
        abstract: "Show when certificates expire, renew them, or replace the CA.",
        subcommands: [
            CertificatesListCommand.self, CertificatesStatusCommand.self, CertificatesRenewCommand.self,
            CertificatesRotateCommand.self,
        ],
        defaultSubcommand: CertificatesListCommand.self
    )
}

private struct Expiry: Encodable {
    /// The nodes raise `certificate_expiring` at 14 days, so a weekly check sees this limit first.
    static let daysMin: Int64 = 30

    let expires: String
    let daysLeft: Int64

    init(_ ends: Int64) {
        expires = certificateTimeText(ends)
        daysLeft = Int64((Double(ends - secondsSince1970) / 86_400).rounded(.up))
    }

    var isNear: Bool { daysLeft < Self.daysMin }
    var text: String { "\(expires.prefix(10)) (\(daysLeft <= 0 ? "expired" : "in " + counted(Int(daysLeft), "day")))" }
}

/// Advice if the CA ends before a certificate that is issued today would.
private func authorityWarnings(_ setup: SetupFolder, _ options: SetupOptions) throws -> [String] {
    guard let newest = try setup.authorities().last.map({ Expiry($0.ends) }) else { return [] }
    guard newest.daysLeft < min(365, max(Int64(setup.plan.days), Expiry.daysMin)) else { return [] }
    return [
        "the CA ends on \(newest.text), and no certificate outlasts it; run"
            + " 'kvctl certificates renew --extend-ca\(options.flag)'"
    ]
}

private struct CertificatesListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the certificates in the folder of 'kvctl init', with their expiry and names.",
        discussion: "Exits with 6 if one is missing or expires within \(Expiry.daysMin) days."
    )

    private struct Row: Encodable {
        /// A node's id, or `CA`.
        let owner: String
        let expiry: Expiry?
        var names: [String] = []
    }

    @OptionGroup var options: SetupOptions

    func run() throws {
        try options.perform { setup in
            var rows = try setup.authorities().map { Row(owner: "CA", expiry: Expiry($0.ends)) }
            for node in setup.plan.nodes {
                let expiry = setup.certificate(of: node).map { Expiry($0.ends) }
                rows.append(Row(owner: "\(node.id)", expiry: expiry, names: setup.plan.names(of: node)))
            }
            let isDue = rows.contains { $0.expiry?.isNear ?? true }
            let advice = "a certificate is missing or expires soon; run 'kvctl certificates renew\(options.flag)'"
            try present(rows, failure: isDue ? .unhealthy(advice) : nil) {
                let cells = rows.map { [$0.owner, $0.expiry?.text ?? "missing", $0.names.joined(separator: " ")] }
                writeTable(["NODE", "EXPIRES", "NAMES"], cells, right: ["NODE"])
                let warnings = try authorityWarnings(setup, options)
                for warning in warnings.isEmpty && isDue ? [advice] : warnings { write("warning: \(warning)\n") }
                write("'kvctl certificates status' shows what the running nodes use\n")
            }
        }
    }
}

private struct CertificatesStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show when the certificate or the CA that each running node uses expires, whichever is first.",
        discussion: "Exits with 6 if one expires within \(Expiry.daysMin) days."
    )

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP { session in
            let answers = await session.client.pages("/metrics").map { $0.map(Self.expiry) }
            let isDue = answers.contains { $0.value??.isNear == true }
            let advice = "a certificate expires soon; see 'kvctl certificates renew'"
            try showAnswers(answers, trouble: isDue ? .unhealthy(advice) : nil) {
                "\($0): \($1?.text ?? "no TLS")\n"
            } footer: {
                if isDue { write("warning: \(advice)\n") }
            }
        }
    }

    private static func expiry(in metrics: [UInt8]) -> Expiry? {
        let samples = metricSamples(String(decoding: metrics, as: UTF8.self))
        let ends = samples.first { $0.series == "kv_certificate_expiry_timestamp_seconds" }?.value ?? 0
        return (1..<1e12).contains(ends) ? Expiry(Int64(ends)) : nil
    }
}

private struct CertificatesRenewCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew",
        abstract: "Give hosts new keys and certificates with the same names.",
        discussion: "Install the folders with 'kvctl host install'. Running nodes load them without a restart."
    )

    @OptionGroup var options: SetupOptions
    @Argument(help: ArgumentHelp("Renew only these node ids or addresses. Default: all.", valueName: "host")) var hosts:
        [String] = []
    @Option(help: "Make these and later certificates valid for this many days. Default: as before.") var days: Int?
    @Option(help: ArgumentHelp("Add this name or address. May be repeated.", valueName: "name")) var addAlias:
        [String] = []
    @Option(help: ArgumentHelp("Remove this alias. May be repeated.", valueName: "name")) var removeAlias: [String] = []
    @Flag(help: "Also make the CA valid for ten years from now. It keeps its key, so hosts can follow in any order.")
    var extendCa = false

    func validate() throws {
        guard !extendCa || hosts.isEmpty else { throw ValidationError("--extend-ca concerns all hosts; name none") }
    }

    func run() throws {
        try options.perform { setup in
            var plan = setup.plan
            plan.days = days ?? plan.days
            let chosen = try checkingArguments {
                let chosen = try hosts.map(plan.node)
                try plan.changeAliases(adding: addAlias, removing: removeAlias, of: chosen)
                try plan.check()
                return chosen.map(\.id)
            }
            let nodes = plan.nodes.filter { chosen.isEmpty || chosen.contains($0.id) }
            try setup.renew(nodes.map(\.id), as: plan, extendingAuthority: extendCa, now: secondsSince1970)
            let summary = "Renewed \(counted(nodes.count, "certificate"))\(extendCa ? ", and extended the CA" : "")."
            var report = SetupReport(summary, nodes, in: setup, options)
            report.warnings = try authorityWarnings(setup, options)
            report.deliver(nodes, areNew: false, of: plan, options)
            if extendCa { report.steps.append(.shareAuthorities(options, "before the old one expires")) }
            report.steps.append(.checkCertificates(setup))
            try report.show()
        }
    }
}

extension SetupFolder.RotationStep: ExpressibleByArgument {}

private struct CertificatesRotateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate-ca",
        abstract: "Replace the CA and its key while the nodes run, in three steps.",
        discussion: """
            'trust' creates the new CA and adds it to ca.pem. 'issue' gives every node a certificate from the new CA. \
            'finish' drops the old CA. Install each step on all hosts before you run the next one.
            """
    )

    @OptionGroup var options: SetupOptions
    @Argument(help: "Carry out this step.") var step: SetupFolder.RotationStep

    func run() throws {
        try options.perform { setup in
            try setup.rotate(step, now: secondsSince1970)
            let (summary, next): (String, SetupFolder.RotationStep?) =
                switch step {
                case .trust: ("ca.pem now has the old CA and the new one.", .issue)
                case .issue: ("Every node now has a certificate from the new CA.", .finish)
                case .finish: ("ca.pem now has only the new CA.", nil)
                }
            var report = SetupReport(summary, setup.plan.nodes, in: setup, options)
            report.deliver(setup.plan.nodes, areNew: false, of: setup.plan, options)
            if step != .issue { report.steps.append(.shareAuthorities(options, "in place of the one that they have")) }
            if let next {
                let command = "kvctl certificates rotate-ca \(next)\(options.flag)"
                report.steps.append(.init(text: "When every node has loaded its files, continue:", commands: [command]))
            } else {
                report.steps.append(.checkCertificates(setup))
            }
            try report.show()
        }
    }
}

extension SetupReport.Step {
    fileprivate static func shareAuthorities(_ options: SetupOptions, _ when: String) -> Self {
        Self(text: "Give all clients the new \(options.dir)/\(SetupFormat.authorities) \(when).")
    }

    fileprivate static func checkCertificates(_ setup: SetupFolder) -> Self {
        let flag = ((try? Contexts.read()) ?? Contexts()).flag(for: setup)
        return Self(text: "Check what the nodes use:", commands: ["kvctl certificates status\(flag)"])
    }
}
