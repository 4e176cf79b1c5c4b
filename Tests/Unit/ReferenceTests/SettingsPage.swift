@testable import KVConfiguration

struct SettingsPage {
    var text: String {
        var page = Markdown(title: "Settings", source: "Schema")
        page.add(
            """
            A node takes each setting from the first of these sources that has it:

            1. A flag: `--set raft.heartbeat=100ms`.
            2. The value that the cluster stores after `kvctl config set --persist`.
            3. The environment: `KVNODE_RAFT_HEARTBEAT=100ms`. The name is in capitals, with `_` for each dot.
            4. The configuration file. [kvnode.yaml](../../config/kvnode.yaml) is a complete example.
            5. The default.

            Write sizes in B, KiB, MiB, GiB or TiB, and durations in ms, s, m or h. The unit is required. An unknown key
            is an error. `kvctl config show` lists each value with its source.

            You can [change](../operations/runbook.md#change-settings) a **live** setting without a restart.
            """
        )
        let bySection = Dictionary(grouping: Schema.all) { String($0.path.prefix { $0 != "." }) }
        for section in Schema.sections {
            page.add("## \(section.name)")
            page.add(Markdown.prose(section.documentation))
            page.addTable(["setting", "default", "meaning"], bySection[section.name, default: []].map(row))
        }
        return page.text
    }

    private func row(_ setting: Setting) -> [String] {
        let fallback =
            switch setting.fallback {
            case .text(let value): Markdown.code(value)
            case .none(let meaning): Markdown.prose(meaning)
            case .required: "required"
            }
        let meaning = Markdown.prose("\(setting.documentation) Takes \(setting.kind.expectation).")
        let isLive = LoadedConfiguration.livePaths.contains(setting.path)
        return [Markdown.code(setting.path), fallback, meaning + (isLive ? " **Live.**" : "")]
    }
}
