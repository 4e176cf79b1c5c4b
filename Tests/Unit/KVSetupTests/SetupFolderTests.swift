import KVEnvironment
import KVSimulation
import Testing

@testable import KVSetup

let day: Int64 = 86_400
/// The time at which the tests create their set-ups.
let start: Int64 = 1_800_000_000

extension SimulatedFileSystem {
    /// A disk with the set-up of kv1 and kv2 in /setup.
    static func withSetup() throws -> SimulatedFileSystem {
        let disk = SimulatedFileSystem()
        _ = try SetupFolder(creating: "/setup", plan("kv1 kv2"), disk, now: start)
        return disk
    }

    func text(_ name: String) -> String { String(decoding: content(of: "/setup/" + name) ?? [], as: UTF8.self) }

    func certificates(_ name: String) throws -> [Certificate] { try #require(Certificate.all(in: text(name))) }

    func installation(_ host: String, now: Int64 = start) throws -> Installation {
        try Installation(folder: host, now: now) { content(of: "/setup/\(host)/\($0)") }
    }

    func renew(_ ids: [Int], extending: Bool = false, now: Int64) throws {
        let setup = try SetupFolder("/setup", self)
        try setup.renew(ids, as: setup.plan, extendingAuthority: extending, now: now)
    }

    func rotate(_ step: SetupFolder.RotationStep) throws { try SetupFolder("/setup", self).rotate(step, now: start) }
}

struct SetupFolderTests {
    @Test func `a new set-up survives a crash, and keeps the CA's key from the hosts`() throws {
        let disk = try SimulatedFileSystem.withSetup()
        disk.crash(.loseAll)
        let names = try disk.list("/setup/kv2").sorted()
        #expect(names == ["administrator", "ca.pem", "kvnode.yaml", "node.key", "node.pem"])
        #expect(!names.contains { disk.text("kv2/\($0)").contains(disk.text("ca.key")) })
        #expect(disk.text("kv2/administrator") == "admin:" + disk.text("password") && disk.text("password").count == 33)
        #expect(disk.text("kv1/node.key") != disk.text("kv2/node.key"))
        let certificate = try disk.installation("kv2").certificate
        #expect(certificate.begins == start - day && certificate.ends == start + 365 * day)
    }

    @Test func `nothing is overwritten`() throws {
        let disk = try SimulatedFileSystem.withSetup()
        let key = disk.text("ca.key")
        #expect(refusal { try SetupFolder(creating: "/setup", plan("a"), disk, now: start) }.contains("already holds"))
        #expect(refusal { try SetupFolder(creating: "/setup/kv1", plan("a"), disk, now: start) }.contains("not empty"))
        #expect(disk.text("ca.key") == key)
    }

    @Test func `a full disk leaves an empty folder`() throws {
        let disk = SimulatedFileSystem()
        disk.faults.capacityFiles = 8
        #expect(throws: FileError.self) { try SetupFolder(creating: "/setup", plan("kv1 kv2"), disk, now: start) }
        #expect(try disk.list("/setup") == [])
    }

    @Test func `one command at a time uses a folder`() throws {
        let disk = try SimulatedFileSystem.withSetup()
        let first = try SetupFolder("/setup", disk)
        withExtendedLifetime(first) { #expect(refusal { try SetupFolder("/setup", disk) }.contains("another kvctl")) }
    }

    @Test func `a renewal changes only the chosen host, and keeps its edited configuration`() throws {
        let disk = try SimulatedFileSystem.withSetup()
        let (edited, key, other) = (
            disk.text("kv1/kvnode.yaml") + "# mine\n", disk.text("kv1/node.key"), disk.text("kv2/node.pem")
        )
        disk.setContent(Array(edited.utf8), of: "/setup/kv1/kvnode.yaml")
        try disk.renew([1], now: start + 300 * day)
        #expect(try disk.installation("kv1", now: start + 300 * day).certificate.ends == start + 665 * day)
        #expect(disk.text("kv1/kvnode.yaml") == edited && disk.text("kv1/node.key") != key)
        #expect(disk.text("kv2/node.pem") == other)
    }

    @Test func `a renewal writes a deleted folder again`() throws {
        let disk = try SimulatedFileSystem.withSetup()
        let before = try disk.installation("kv2").node
        try disk.removeTree("/setup/kv2")
        try disk.renew([2], now: start)
        #expect(try disk.installation("kv2").node == before)
    }

    @Test func `no certificate outlasts the CA, whose extension verifies old and new ones`() throws {
        let disk = try SimulatedFileSystem.withSetup()
        let (oldAuthority, old) = (try disk.certificates("ca.pem"), try disk.certificates("kv1/node.pem")[0])
        try disk.renew([1], now: start + 3600 * day)
        #expect(try disk.certificates("kv1/node.pem")[0].ends == start + 3650 * day)
        #expect(refusal { try disk.renew([1], now: start + 3651 * day) }.contains("--extend-ca"))
        try disk.renew([1, 2], extending: true, now: start + 3651 * day)
        let (authority, new) = (try disk.certificates("kv2/ca.pem"), try disk.certificates("kv1/node.pem")[0])
        #expect(authority.map(\.ends) == [start + 7301 * day] && new.ends == start + 4016 * day)
        #expect(old.isIssued(byOneOf: authority) && new.isIssued(byOneOf: oldAuthority))
    }

    @Test func `adding a host twice adds one node, and removing it deletes its key`() throws {
        let disk = try SimulatedFileSystem.withSetup()
        for _ in 0..<2 {
            #expect(try SetupFolder("/setup", disk).add([Host("kv3")], firstID: nil, now: start)[0].id == 3)
        }
        #expect(try disk.list("/setup/kv3").sorted() == ["ca.pem", "kvnode.yaml", "node.key", "node.pem"])
        let setup = try SetupFolder("/setup", disk)
        try setup.remove(setup.plan.node("kv3"))
        #expect(!disk.exists("/setup/kv3"))
        #expect(try setup.add([Host("kv4")], firstID: nil, now: start)[0].id == 4)
    }

    @Test func `during a rotation, hosts that are one step apart trust each other`() throws {
        let disk = try SimulatedFileSystem.withSetup()
        let first = try disk.certificates("kv1/node.pem")[0]
        #expect(refusal { try disk.rotate(.issue) }.contains("rotate-ca trust"))
        for step in SetupFolder.RotationStep.allCases {
            let behind = disk.copy()
            try disk.rotate(step)
            for (one, other) in [(disk, behind), (behind, disk)] {
                #expect(try one.certificates("kv1/node.pem")[0].isIssued(byOneOf: other.certificates("kv2/ca.pem")))
            }
            if step == .trust { #expect(refusal { try disk.rotate(.finish) }.contains("rotate-ca issue")) }
        }
        #expect(try !first.isIssued(byOneOf: disk.certificates("kv2/ca.pem")))
    }

    @Test(arguments: SetupFolder.RotationStep.allCases)
    func `a step that a crash interrupts can be repeated`(_ step: SetupFolder.RotationStep) throws {
        let before = try SimulatedFileSystem.withSetup()
        for earlier in SetupFolder.RotationStep.allCases.prefix(while: { $0 != step }) { try before.rotate(earlier) }
        for operation in stride(from: 1, to: 200, by: 3) {
            let disk = before.copy(seed: UInt64(operation))
            disk.faults.crashAt = disk.operationCount + operation
            if (try? disk.rotate(step)) != nil { return #expect(operation > 1) }
            disk.crash(.random)
            disk.faults.crashAt = nil
            try disk.rotate(step)
            for host in ["kv1", "kv2"] {
                _ = try disk.installation(host)
                #expect(try disk.certificates("\(host)/ca.pem").count == (step == .finish ? 1 : 2))
            }
        }
        Issue.record("the step never ended")
    }
}
