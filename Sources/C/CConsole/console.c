// Embeds the console's files in the program. A new file in Page needs an array and a row of the table.
//
// #embed costs no compile time, whereas SwiftPM's embedInCode has the Swift compiler read one literal for each byte.
#include "CConsole.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char api_js[] = {
#embed "Page/api.js"
};
static const unsigned char backups_js[] = {
#embed "Page/backups.js"
};
static const unsigned char base_css[] = {
#embed "Page/base.css"
};
static const unsigned char changes_js[] = {
#embed "Page/changes.js"
};
static const unsigned char commands_js[] = {
#embed "Page/commands.js"
};
static const unsigned char dom_js[] = {
#embed "Page/dom.js"
};
static const unsigned char etcd_js[] = {
#embed "Page/etcd.js"
};
static const unsigned char events_js[] = {
#embed "Page/events.js"
};
static const unsigned char feed_js[] = {
#embed "Page/feed.js"
};
static const unsigned char format_js[] = {
#embed "Page/format.js"
};
static const unsigned char forms_js[] = {
#embed "Page/forms.js"
};
static const unsigned char groups_js[] = {
#embed "Page/groups.js"
};
static const unsigned char health_js[] = {
#embed "Page/health.js"
};
static const unsigned char history_js[] = {
#embed "Page/history.js"
};
static const unsigned char hot_js[] = {
#embed "Page/hot.js"
};
static const unsigned char icon_svg[] = {
#embed "Page/icon.svg"
};
static const unsigned char index_html[] = {
#embed "Page/index.html"
};
static const unsigned char json_js[] = {
#embed "Page/json.js"
};
static const unsigned char keys_js[] = {
#embed "Page/keys.js"
};
static const unsigned char listing_js[] = {
#embed "Page/listing.js"
};
static const unsigned char login_js[] = {
#embed "Page/login.js"
};
static const unsigned char main_js[] = {
#embed "Page/main.js"
};
static const unsigned char monitor_js[] = {
#embed "Page/monitor.js"
};
static const unsigned char nodes_js[] = {
#embed "Page/nodes.js"
};
static const unsigned char overview_js[] = {
#embed "Page/overview.js"
};
static const unsigned char pager_js[] = {
#embed "Page/pager.js"
};
static const unsigned char pages_css[] = {
#embed "Page/pages.css"
};
static const unsigned char placement_js[] = {
#embed "Page/placement.js"
};
static const unsigned char repair_js[] = {
#embed "Page/repair.js"
};
static const unsigned char search_js[] = {
#embed "Page/search.js"
};
static const unsigned char traffic_js[] = {
#embed "Page/traffic.js"
};
static const unsigned char types_js[] = {
#embed "Page/types.js"
};
static const unsigned char value_js[] = {
#embed "Page/value.js"
};
static const unsigned char words_js[] = {
#embed "Page/words.js"
};

static const kv_console_file files[] = {
    {"api.js", api_js, sizeof api_js},
    {"backups.js", backups_js, sizeof backups_js},
    {"base.css", base_css, sizeof base_css},
    {"changes.js", changes_js, sizeof changes_js},
    {"commands.js", commands_js, sizeof commands_js},
    {"dom.js", dom_js, sizeof dom_js},
    {"etcd.js", etcd_js, sizeof etcd_js},
    {"events.js", events_js, sizeof events_js},
    {"feed.js", feed_js, sizeof feed_js},
    {"format.js", format_js, sizeof format_js},
    {"forms.js", forms_js, sizeof forms_js},
    {"groups.js", groups_js, sizeof groups_js},
    {"health.js", health_js, sizeof health_js},
    {"history.js", history_js, sizeof history_js},
    {"hot.js", hot_js, sizeof hot_js},
    {"icon.svg", icon_svg, sizeof icon_svg},
    {"index.html", index_html, sizeof index_html},
    {"json.js", json_js, sizeof json_js},
    {"keys.js", keys_js, sizeof keys_js},
    {"listing.js", listing_js, sizeof listing_js},
    {"login.js", login_js, sizeof login_js},
    {"main.js", main_js, sizeof main_js},
    {"monitor.js", monitor_js, sizeof monitor_js},
    {"nodes.js", nodes_js, sizeof nodes_js},
    {"overview.js", overview_js, sizeof overview_js},
    {"pager.js", pager_js, sizeof pager_js},
    {"pages.css", pages_css, sizeof pages_css},
    {"placement.js", placement_js, sizeof placement_js},
    {"repair.js", repair_js, sizeof repair_js},
    {"search.js", search_js, sizeof search_js},
    {"traffic.js", traffic_js, sizeof traffic_js},
    {"types.js", types_js, sizeof types_js},
    {"value.js", value_js, sizeof value_js},
    {"words.js", words_js, sizeof words_js},
};

const kv_console_file *kv_console_file_at(size_t index) {
    return index < sizeof files / sizeof files[0] ? &files[index] : NULL;
}
