/// The Redis command groups that this server lacks entirely, so that an error can name the missing feature.
///
/// The command table is searched first: a command that it has is never looked up here.
let unsupportedGroups: [(about: String, commands: Set<String>)] = [
    ("XNACK and no idempotent streams", ["xcfgset", "xidmprecord", "xnack"]),
    ("INCREX", ["increx"]),
    (
        "arrays",
        [
            "arcount", "ardel", "ardelrange", "arget", "argetrange", "argrep", "arinfo", "arinsert", "arlastitems",
            "arlen", "armget", "armset", "arnext", "arop", "arring", "arscan", "arseek", "arset",
        ]
    ),
    (
        "vector sets",
        [
            "vadd", "vcard", "vdim", "vemb", "vgetattr", "vinfo", "vismember", "vlinks", "vrandmember", "vrange",
            "vrem",
            "vsetattr", "vsim",
        ]
    ),
]
