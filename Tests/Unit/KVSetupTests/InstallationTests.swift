import KVEnvironment
import KVSimulation
import Testing

@testable import KVSetup

struct InstallationTests {
    private let disk: SimulatedFileSystem
    private let everything = ["ca.pem", "node.key", "node.pem", "administrator", "kvnode.yaml"]
    private let unsecured = Array("node: {id: 1, data_dir: /var/lib/kv}".utf8)

    init() throws { disk = try .withSetup() }

    private func installed(_ host: String, from disk: SimulatedFileSystem) -> Installation.Existing {
        let (configuration, authorities) = (disk.text("\(host)/kvnode.yaml"), disk.text("\(host)/ca.pem"))
        return .init(configuration: Array(configuration.utf8), authorities: Array(authorities.utf8), hasData: true)
    }

    @Test func `a new machine gets all files, also over the tarball's unused configuration`() throws {
        for existing in [Installation.Existing(), .init(hasData: true), .init(configuration: unsecured)] {
            #expect(try disk.installation("kv1").change(from: existing) == .init(isRenewal: false, names: everything))
        }
    }

    @Test func `a renewal leaves the configuration alone, unless asked`() throws {
        let existing = installed("kv1", from: disk)
        try disk.renew([1], now: start)
        let installation = try disk.installation("kv1")
        #expect(try installation.change(from: existing) == .init(isRenewal: true, names: Array(everything[..<3])))
        #expect(try installation.change(from: existing, replacesConfiguration: true).names == everything)
    }

    @Test func `another node is replaced only by force`() throws {
        let installation = try disk.installation("kv1")
        for (existing, cause) in [
            (installed("kv2", from: disk), "already has node 2"),
            (installed("kv1", from: try .withSetup()), "not from a CA"),
            (.init(configuration: unsecured, hasData: true), "the unsecured node 1"),
            (.init(configuration: Array("node: [".utf8)), "is invalid"),
        ] {
            #expect(refusal { try installation.change(from: existing) }.contains(cause))
            #expect(try installation.change(from: existing, isForced: true).names == everything)
        }
    }

    @Test func `a host that missed a step of a rotation refuses the next`() throws {
        let existing = installed("kv1", from: disk)
        for step in [SetupFolder.RotationStep.trust, .issue] { try disk.rotate(step) }
        #expect(refusal { try disk.installation("kv1").change(from: existing) }.contains("missed 'rotate-ca trust'"))
    }

    @Test func `a clock may be a day behind`() throws {
        _ = try disk.installation("kv1", now: start - day)
        for now in [start - day - 1, start + 365 * day] {
            #expect(refusal { try disk.installation("kv1", now: now) }.contains("correct the clock"))
        }
    }

    @Test func `files from Windows are accepted`() throws {
        for name in ["ca.pem", "node.pem", "node.key", "kvnode.yaml"] {
            let text = "\u{feff}" + disk.text("kv1/\(name)").replacing("\n", with: "\r\n")
            disk.setContent(Array(text.utf8), of: "/setup/kv1/\(name)")
        }
        #expect(try disk.installation("kv1").paths.service == "kvnode")
    }

    @Test func `an incomplete or mixed folder is refused`() throws {
        func refused(_ name: String, _ text: String?) throws -> String {
            let copy = disk.copy()
            try copy.remove("/setup/kv1/\(name)")
            if let text { copy.setContent(Array(text.utf8), of: "/setup/kv1/\(name)") }
            return refusal { try copy.installation("kv1") }
        }
        for name in everything { #expect(try refused(name, nil).contains("\(name) does not exist")) }
        #expect(try refused("node.key", disk.text("kv2/node.key")).contains("does not match"))
        #expect(try refused("ca.pem", SimulatedFileSystem.withSetup().text("ca.pem")).contains("does not match"))
        #expect(try refused("node.pem", String(disk.text("kv1/node.pem").prefix(300))).contains("damaged"))
        #expect(
            refusal { try Installation(folder: "x", now: start) { disk.content(of: "/setup/\($0)") } }.contains(
                "CA key"
            )
        )
    }
}
