"""The checks of scripts/check-console, in their order. Each gets a `Console`."""

import itertools
import json
import pathlib
import re
import signal
import subprocess
import time
import urllib.parse
import urllib.request

from playwright.sync_api import expect

from console_browser import SETTINGS, TRESPASS, large_overview, other_site, overview_without_a_zone, own_cluster, wait_until
from local_cluster import ROOT, fetch_json, say
from process_usage import processor_seconds

CHECKS = []
MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script>"


def check(function):
    CHECKS.append(function)
    return function


def key_address(key, **more):
    return "#/keys?" + urllib.parse.urlencode({"key": key, **more})


def press(scope, name):
    scope.get_by_role("button", name=name, exact=True).click()


def confirm(page, name):
    """Submits the open form, which must close."""
    press(page.get_by_role("dialog"), name)
    expect(page.get_by_role("dialog")).to_have_count(0)


def log_in(page, name, password):
    page.get_by_label("User name").fill(name)
    page.get_by_label("Password or token").fill(password)
    press(page, "Log in")
    expect(page.get_by_role("button", name="Log out")).to_be_visible()


def run_command(page, text):
    """Types a command, and returns its last reply."""
    page.get_by_label("Redis command").fill(text)
    page.keyboard.press("Enter")
    return page.locator(".entry").last.locator(".reply").last


@check
def the_overview_shows_nodes_zones_leaders_and_traffic(console):
    page = console.open()
    expect(page.locator("h1")).to_have_text("All is well")
    expect(page.locator(".node .badge")).to_have_text(["Up"] * 3)
    expect(page.locator(".zone h3")).to_have_text(["Zone rack-a", "Zone rack-b", "Zone rack-c"])
    expect(page.locator(".chip.leader")).to_have_count(2)
    expect(page.locator(".shards span")).to_have_count(16)
    # The writes go to another node than the page's.
    wait_until(page, lambda: console.command("INCR", "visits") and page.locator("#throughput dd").first.inner_text() not in ("0", "–"))
    wait_until(page, lambda: console.command("INCR", "visits") and page.locator("#latency dd").first.inner_text().endswith("s"))


@check
def a_hidden_page_asks_nothing(console):
    page, asked = console.open(), []
    expect(page.locator("h1")).to_be_visible()
    hide = "is => { Object.defineProperty(document, 'hidden', {value: is, configurable: true}); document.dispatchEvent(new Event('visibilitychange')) }"
    page.evaluate(hide, True)
    page.on("request", lambda request: asked.append(request.url))
    page.wait_for_timeout(2500)
    assert len(asked) <= 1, asked
    asked.clear()
    page.evaluate(hide, False)
    wait_until(page, lambda: asked)


@check
def a_large_cluster_fits_a_phone(console):
    seconds = itertools.count(1)
    page = console.open(viewport={"width": 360, "height": 740}, prepare=lambda page: page.route(
        "**/v1/overview*", lambda route: route.fulfill(json=large_overview(next(seconds)))))
    expect(page.locator("h1")).to_have_text("Node 77 is down")
    expect(page.locator("#verdict")).to_contain_text("kvctl member remove")
    expect(page.locator(".tile")).to_have_count(100)
    expect(page.locator("#throughput dd").first).to_have_text("99,000")
    expect(page.locator("#latency dd")).to_have_text(["2 ms", "2.98 ms"])
    for text in ("The disk is nearly full: free some space.", "1 MiB of 4 MiB", "put <b>slow</b>", "slow-user",
                 "4,096 shards"):
        expect(page.locator("main")).to_contain_text(text)
    page.locator(".tile[data-node='42']").click()
    expect(page.locator(".node")).to_contain_text("kv42.test")
    assert page.evaluate("document.querySelectorAll('*').length") < 2000
    assert page.evaluate("document.documentElement.scrollWidth") <= 360


@check
def changes_appear_once_the_stream_is_on(console):
    page = console.open(key_address("live:1", prefix="live:"))
    expect(page.locator("#changes")).to_contain_text("kvctl changes keep")
    console.call("PUT", "/admin/v1/changes")
    expect(page.locator("#changes .badge")).to_have_text("Live")
    console.command("SET", "elsewhere", "1")
    console.command("SET", "live:1", "fresh")
    expect(page.locator("#changes tbody a")).to_have_text(["live:1"])
    expect(page.locator(".key-list .mono")).to_have_text(["live:1"])
    expect(page.get_by_label("Stored value")).to_have_text("fresh")


@check
def markup_stays_text(console):
    page = console.open("#/keys?db=2")
    expect(page.locator("#changes")).to_contain_text(re.compile("Live|stream is off"))
    writes = {"string": ("SET",), "hash": ("HSET", MARKUP), "list": ("RPUSH",), "set": ("SADD",), "zset": ("ZADD", 1), "stream": ("XADD", "*", MARKUP)}
    for kind, (command, *words) in writes.items():
        console.command(command, kind + MARKUP, *words, MARKUP, database=2)
    page.get_by_label("Keys that start with").press("Enter")
    for kind in writes:
        page.locator(".key-list").get_by_text(kind + MARKUP).first.click()
        expect(page.locator("#value h2")).to_have_text(kind + MARKUP)
        expect(page.locator("#value").locator("pre, tbody")).to_contain_text(MARKUP)
        assert page.locator("main img, main script").count() == 0
    page.get_by_role("link", name="Commands").click()
    expect(run_command(page, f"ECHO '{MARKUP}'")).to_have_text(f'"{MARKUP}"')
    assert page.locator("main img, main script").count() == 0


@check
def keys_and_elements_come_in_pages(console):
    console.command("MSET", *[word for number in range(70) for word in (f"page*:{number:02}", "v")], "pageant", "v")
    console.command("SET", b"\xfflast", "v")
    console.command("SET", "of another database", "v", database=15)
    console.command("RPUSH", "long", *range(60))
    page = console.open(key_address("long", prefix="page*:"))
    expect(page.locator(".key-list li")).to_have_count(50)
    press(page.locator(".key-list"), "Next")
    expect(page.locator(".key-list .mono")).to_have_text([f"page*:{number}" for number in range(50, 70)])
    press(page.locator(".key-list"), "Previous")
    expect(page.locator(".key-list li")).to_have_count(50)
    press(page.locator("#value"), "Next")
    expect(page.locator("#value tbody td:nth-child(2)")).to_have_text([str(number) for number in range(50, 60)])
    # The keys of other databases are stored under a prefix that begins with this byte.
    page.get_by_label("Keys that start with").fill(r"\xff")
    expect(page.locator(".key-list .mono")).to_have_text([r"\xfflast"])
    page.get_by_label("Database").select_option("15")
    page.get_by_label("Keys that start with").fill("")
    expect(page.locator(".key-list .mono")).to_have_text(["of another database"])


@check
def keys_are_grouped_described_and_filtered(console):
    console.command("MSET", *[word for number in range(150) for word in (f"shop:order:{number}", "v")], "shop:cart:1", "v", database=4)
    console.command("SET", "shop:motd", "x" * 2048, "EX", 3 * 86_400, database=4)
    console.command("HSET", "shop:order:z", "a", 1, "b", 2, database=4)
    page = console.open("#/keys?db=4")
    rows = page.locator(".key-list li")
    expect(rows).to_have_text(["shop: 100+ keys"])
    rows.get_by_role("link").click()
    expect(rows).to_have_text(["shop:cart: 1 key", "shop:motd string 2 KiB · expires in 3 days", "shop:order: 100+ keys"])
    page.get_by_label("Type").select_option("hash")
    expect(rows).to_have_text(["shop:order: 1 key"])
    page.get_by_label("Folders by").select_option("none")
    expect(rows).to_have_text(["shop:order:z hash 2 fields"])
    # A search for a rare type among very many keys returns empty pages.
    page.route("**/v1/browse*", lambda route: route.fulfill(json={"entries": [], "examined": 20_000, "next": "YQ=="}))
    page.get_by_label("Type").select_option("stream")
    press(page.locator(".key-list"), "Stop")
    expect(page.locator(".key-list")).to_contain_text(re.compile(r"Stopped after [\d,]+0,000 keys"))


@check
def a_collection_is_searched_and_the_search_can_be_stopped(console):
    console.command("HSET", "wide", *[word for number in range(2500) for word in (f"field{number}", "v")], "Needle", "v", "other", "a needle")
    page, held = console.open(key_address("wide")), []
    expect(page.locator("#value tbody tr").first).to_be_visible()

    def hold_second_page(route):
        command = route.request.post_data_json["commands"][-1]
        held.append(route) if command[0] == "HSCAN" and command[2] != "0" and not held else route.continue_()

    page.route("**/v1/commands", hold_second_page)
    page.get_by_label("Search the hash").fill("NEEDLE")
    page.keyboard.press("Enter")
    wait_until(page, lambda: held)
    expect(page.locator("#matches")).to_contain_text(re.compile(r"in [1-9][\d,]+ of 2,502 fields"))
    press(page.locator("#value"), "Stop")
    held[0].continue_()
    press(page.locator("#value"), "Continue")
    expect(page.locator("#matches")).to_have_text("2 matches in 2,502 fields")
    press(page, "Remove other")
    confirm(page, "Remove")
    expect(page.locator("#value tbody td:first-child")).to_have_text(["Needle"])


@check
def json_is_formatted_but_never_rewritten(console):
    stored = '{"id":12345678901234567890,"2":1.10,"1":[],"1":["\\u00e9,\\"",{"a":"<img src=x>"}]}'
    console.command("SET", "document", stored)
    version = json.loads(console.call("GET", "/v1/kv?prefix=document"))["items"][0]["version"]
    page = console.open(key_address("document"))
    lines = ['{', '  "id": 12345678901234567890,', '  "2": 1.10,', '  "1": [],', '  "1": [', '    "\\u00e9,\\"",', '    {',
             '      "a": "<img src=x>"', '    }', '  ]', '}']
    assert page.get_by_label("Stored value").text_content() == "\n".join(lines)
    press(page, "Edit")
    expect(page.get_by_role("dialog").get_by_role("textbox")).to_have_value(stored)
    confirm(page, "Save")
    assert json.loads(console.call("GET", "/v1/kv?prefix=document"))["items"][0]["version"] == version
    press(page, "As stored")
    assert page.get_by_label("Stored value").text_content() == stored


@check
def hot_keys_and_backups_are_shown(console):
    page = console.open()
    expect(page.locator("#backups")).to_contain_text("kvctl snapshot schedule DESTINATION")
    destination = console.cluster.directory / "backups"
    destination.mkdir()
    console.cluster.kvctl("snapshot", "schedule", destination)
    burst = json.dumps({"commands": [["GET", MARKUP]] * 1000}).encode()
    wait_until(page, lambda: console.call("POST", "/v1/commands", burst) and MARKUP in page.locator("#hot").inner_text())
    expect(page.locator("#backups")).to_contain_text("Restorable up to")
    expect(page.locator("#backups")).to_contain_text(str(destination))
    expect(page.locator("#events")).to_contain_text("set the backup schedule")
    console.cluster.kvctl("snapshot", "schedule", "--off")
    page.locator("#hot").get_by_role("link", name=MARKUP).click()
    expect(page.locator("#value h2")).to_have_text(MARKUP)


@check
def the_charts_open_with_the_last_hour(console):
    end = int(time.time()) // 10 * 10_000
    intervals = [{"endsAtMs": end - 10_000 * age, "requests": 70_000 if 170 < age < 190 else 500, "failures": 0, "latency": [0, 9]}
                 for age in range(359, -1, -1)]
    page = console.open(prepare=lambda page: page.route(
        "**/v1/traffic*", lambda route: route.fulfill(json={"intervalMs": 10_000, "latencyBoundsUs": [1000, 3000], "intervals": intervals})))
    chart = page.locator("#throughput .chart")
    expect(chart).to_have_attribute("aria-label", "Requests per second in the last 1 hour; the peak is 7,000")
    chart.hover()
    expect(page.locator("#throughput dd").first).to_have_text("7,000")
    press(page, "15 min")
    expect(chart).to_have_attribute("aria-label", re.compile("last 15 minutes; the peak is (?!7,000)"))


@check
def a_lost_zone_and_its_repair_are_explained(console):
    repair = {}
    page = console.open(prepare=lambda page: page.route("**/v1/overview*", lambda route: route.fulfill(json=overview_without_a_zone(repair))))
    expect(page.locator("h1")).to_have_text("Zone b is down")
    expect(page.locator("#nodes")).to_contain_text("240 GiB in all replicas")
    expect(page.locator(".node[data-node='1'] .warn")).to_have_text("expires in 3 days")
    for change, text in [({}, "The repair starts in 9 minutes"), ({"paused": True}, "kvctl placement resume"),
                         ({"enabled": False}, "Placement is off"),
                         ({"due": [{"node": "1", "atMs": 0}], "obstacles": ["no node has room"]}, "No node has room.")]:
        repair.clear()
        repair.update(change)
        page.reload()
        expect(page.locator("#verdict")).to_contain_text(text)


@check
def binary_and_large_values_keep_their_bytes(console):
    large = "é".encode() * 700_000 + b"end"
    console.command("SET", b"\xff\x00", b"\x00\xfe\\\r")
    console.command("SET", "large", b"x" + large)
    page = console.open(key_address(r"\xff\x00"))
    expect(page.get_by_label("Stored value")).to_contain_text("00 fe 5c 0d")
    press(page, "Edit")
    page.keyboard.press("Control+End")
    page.keyboard.type(r"\x01")
    confirm(page, "Save")
    assert console.call("GET", "/v1/kv/%ff%00") == b"\x00\xfe\\\r\x01"
    page.goto(page.url.split("#")[0] + key_address("large"))
    expect(page.locator("#value")).to_contain_text("This is the first 128 KiB of 1.34 MiB")
    with page.expect_download() as download:
        press(page, "Download")
    assert pathlib.Path(download.value.path()).read_bytes() == b"x" + large


@check
def an_edit_does_not_overwrite_another_change(console):
    console.command("SET", "shared", "first", "EX", 1000)
    console.command("RPUSH", "queue", "a", "b", "a")
    page = console.open(key_address("shared"))
    press(page, "Edit")
    page.get_by_role("dialog").get_by_role("textbox").fill("mine")
    console.command("SET", "shared", "theirs", "KEEPTTL")
    press(page, "Save")
    expect(page.get_by_role("alert")).to_contain_text("theirs")
    assert console.command("GET", "shared") == "theirs"
    confirm(page, "Save anyway")
    assert console.command("GET", "shared") == "mine" and int(console.command("TTL", "shared")["number"]) > 0
    page.goto(page.url.split("#")[0] + key_address("queue"))
    press(page, "Remove 2")
    console.command("LPUSH", "queue", "new")
    press(page.get_by_role("dialog"), "Remove")
    expect(page.get_by_role("alert")).to_contain_text("nothing was saved")
    confirm(page, "Cancel")
    press(page, "Remove 3")
    confirm(page, "Remove")
    assert console.command("LRANGE", "queue", 0, -1) == ["new", "a", "b"]


@check
def collections_can_be_created_edited_and_deleted(console):
    page = console.open("#/keys?db=3", host="kv.test")
    for kind, read, expected in [("hash", ("HGET", "hash", "1"), "7"), ("list", ("LINDEX", "list", 0), "7"),
                                 ("zset", ("ZSCORE", "zset", "1"), {"number": "7"})]:
        press(page, "New key")
        page.get_by_role("dialog").get_by_role("combobox").select_option(kind)
        for number, field in enumerate(page.get_by_role("dialog").get_by_role("textbox").all()):
            field.fill(str(number) if number else kind)
        confirm(page, "Create")
        expect(page.locator("#value h2")).to_have_text(kind)
        page.locator("#value tbody").get_by_role("button", name="Edit").click()
        page.get_by_role("dialog").get_by_role("textbox").last.fill("7")
        confirm(page, "Save")
        assert console.command(*read, database=3) == expected
        press(page, "Delete")
        confirm(page, "Delete")
        expect(page.locator(".key-list")).to_contain_text("no keys yet")
    console.command("HSET", "session", "token", "a")
    console.command("HPEXPIREAT", "session", 9_000_000_000_000, "FIELDS", 1, "token")
    page.goto(page.url.split("#")[0] + key_address("session"))
    press(page, "Edit token")
    page.get_by_role("dialog").get_by_role("textbox").last.fill("b")
    confirm(page, "Save")
    assert console.command("HGET", "session", "token") == "b"
    assert console.command("HPEXPIRETIME", "session", "FIELDS", 1, "token") == [{"number": "9000000000000"}]


@check
def commands_run_or_are_refused(console):
    page = console.open("#/commands")
    expect(run_command(page, 'MULTI\nSET typed "a b\\x21"\nGET typed\nEXEC')).to_have_text('1) OK\n2) "a b!"')
    expect(run_command(page, "EVAL \"return redis.call('GET', KEYS[1])\" 1 typed")).to_have_text('"a b!"')
    expect(run_command(page, "BLPOP typed 0")).to_contain_text("LPOP, or use")
    expect(run_command(page, "SUBSCRIBE news")).to_contain_text("needs a lasting connection")
    expect(run_command(page, 'GET "typed')).to_contain_text("A quote is not closed")
    expect(run_command(page, "SELECT 9")).to_have_text("OK")
    expect(run_command(page, "GET typed")).to_have_text("(nil)")
    run_command(page, "FLUSHALL")
    confirm(page, "Cancel")
    assert console.command("GET", "typed") == "a b!"


@check
def the_keyboard_is_enough(console):
    console.command("SET", "tab:1", "old")
    page = console.open()

    def reach(role, name):
        target = page.get_by_role(role, name=name, exact=True)
        expect(target).to_be_visible()
        for _ in range(30):
            page.keyboard.press("Tab")
            if target.evaluate("element => element === document.activeElement"):
                return target
        raise AssertionError(f"Tab does not reach the {role} {name}")

    groups = reach("group", "Groups")
    for _ in range(2):
        page.wait_for_event("response")
    expect(groups).to_be_focused()
    reach("link", "Keys").press("Enter")
    reach("searchbox", "Keys that start with").type("tab:")
    expect(page.locator(".key-list li")).to_have_count(1)
    reach("link", re.compile(r"tab: ?1 string 3 B")).press("Enter")
    expect(page.locator("#value h2")).to_be_focused()
    edit = reach("button", "Edit")
    page.keyboard.press("Enter")
    page.keyboard.press("Control+A")
    page.keyboard.type("new")
    reach("button", "Save").press("Enter")
    expect(edit).to_be_focused()
    expect(page.get_by_role("status")).to_have_text("The change was saved.")
    assert console.command("GET", "tab:1") == "new"


GIF = bytes.fromhex("47494638396101000100800000000000ffffff21f90401000000002c000000000100010000020144003b")


@check
def another_site_can_neither_read_nor_change(console):
    console.command("MSET", "guarded", "1", "script", "window.secret = 1", "image", GIF, "page", MARKUP)
    port = console.cluster.nodes[0].http
    with other_site(console.cluster.nodes[0]) as other_port:
        for site, host in [("127.0.0.1", "127.0.0.1"), ("other.test", "127.0.0.1"), ("other.test", "kv.test")]:
            page, answers = console.blank_page(), []
            page.on("response", lambda response, answers=answers: answers.append(response))
            page.goto(f"http://{site}:{other_port}/")
            gains = page.evaluate(TRESPASS, f"http://{host}:{port}")
            assert not gains, f"{site} to {host}: {gains}"
            # The node itself must have refused, not a browser setting.
            assert any(answer.status == 403 for answer in answers), f"{site} did not reach {host}"
            assert not any(frame.locator(".brand").count() for frame in page.frames), f"{site} framed {host}"
            assert console.command("GET", "guarded") == "1", f"{site} wrote to {host}"
        # The page's own origin now leads to the node.
        statuses = page.evaluate("Promise.all(['GET', 'DELETE'].map(method => fetch('/v1/kv/guarded', {method}).then(answer => answer.status)))")
        assert statuses == [403, 403], f"after DNS rebinding: {statuses}"
    # Stored markup is a download, not a page.
    page = console.blank_page()
    with page.expect_download():
        page.evaluate("address => { location = address }", f"http://kv.test:{port}/v1/kv/page")


@check
def an_open_page_is_cheap(console):
    if not console.is_timed:
        return say("        (measured only with --timed)")
    idle_page = console.blank_page()

    def shares(page, seconds=30):
        before = [processor_seconds(node.pid) for node in console.cluster.nodes]
        page.wait_for_timeout(seconds * 1000)
        return [(processor_seconds(node.pid) - used) / seconds for node, used in zip(console.cluster.nodes, before)]

    closed = shares(idle_page)
    costs = [share - base for share, base in zip(shares(console.open()), closed)]
    say(f"        the page costs its node {costs[0]:.2%} of a processor, and a peer at most {max(costs[1:]):.2%}")
    assert max(costs) < 0.01


@check
def a_failed_node_is_shown(console):
    cluster = console.cluster

    def fail(victim, viewer, how, verdict, role):
        page = console.open(node=viewer)
        expect(page.locator("h1")).to_have_text("All is well")
        # Right after an answer is the worst moment.
        page.wait_for_event("response")
        begun = time.monotonic()
        victim.signal(how)
        wait_until(page, lambda: page.locator(f".node.bad[data-node='{victim.id}']").count())
        seconds = time.monotonic() - begun
        expect(page.locator("h1")).to_have_text(f"Node {victim.id} is {verdict}")
        if console.is_timed:
            say(f"        {role} was shown after {seconds:.2f} s")
            assert seconds < 2
        return page

    def restart(victim, page):
        cluster.wait_gone([victim], 10)
        cluster.start(timeout=60)
        expect(page.locator("h1")).to_have_text("All is well")
        page.close()

    def traffic(node):
        return {one["endsAtMs"]: one["requests"] for one in fetch_json(node.http, "/v1/traffic", 30)["intervals"]}

    leader = cluster.wait_leader()
    viewer = next(node for node in cluster.nodes if node is not leader)
    urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{leader.http}/admin/v1/log-level?level=info", method="PUT")).close()
    wait_until(console.blank_page(), lambda: traffic(viewer) and "log level" in str(fetch_json(viewer.http, "/v1/events", 30)))
    past = traffic(viewer)
    page = fail(leader, viewer, signal.SIGKILL, "down", "the killed leader")
    for text in ("Every shard has a leader", f"Zone rack-{'abc'[leader.id - 1]} is down", "There is no spare node for group 1"):
        expect(page.locator("#verdict")).to_contain_text(text)
    page.reload()
    expect(page.locator(".node.bad")).to_contain_text(re.compile(r"Data[\d.,]+ .?i?B"))
    expect(page.locator("#events")).to_contain_text(f"Node {leader.id} became unreachable.")
    restart(leader, page)
    page = fail(viewer, viewer, signal.SIGKILL, "not answering", "the page's own killed node")
    expect(page.locator("#verdict a").first).to_contain_text("Open the console of node")
    restart(viewer, page)
    # Both nodes have restarted, so they can know the past only from their peers.
    page = console.open("#/events", node=viewer)
    for text in (f"set the log level of node {leader.id} to info.", f"Node {leader.id} became unreachable."):
        expect(page.locator(".events li", has_text=text)).to_have_count(1)
    press(page, "Elections")
    expect(page.locator(".events li", has_not_text="was elected leader")).to_have_count(0)
    assert page.locator(".events li").count() >= 2
    wait_until(page, lambda: all(traffic(viewer).get(end, -1) >= count for end, count in past.items()))
    if console.is_timed:
        try:
            fail(leader, viewer, signal.SIGSTOP, "not answering", "a frozen node")
        finally:
            leader.signal(signal.SIGCONT)


@check
def a_secured_cluster_asks_for_a_login(console):
    console.command("MSET", "app:1", "mine", "private", "secret")
    for words in (["root", "--admin"], ["app", "--grant", "rw:app:"]):
        console.cluster.kvctl("user", "add", *words, standard_input="pässword-1\n")
    console.cluster.kvctl("auth", "enable")
    node = console.cluster.nodes[0]
    wait_until(console.blank_page(), lambda: node.status() is None)
    page = console.open("#/keys")
    expect(page.get_by_label("User name")).to_be_focused()
    page.keyboard.type("app")
    page.keyboard.press("Tab")
    page.keyboard.type("wrong-password\n")
    expect(page.get_by_role("alert")).to_have_text("The user name or the password is wrong.")
    page.keyboard.type("pässword-1\n")
    expect(page.locator(".key-list li")).to_have_text(["app: 1 key"])
    page.reload()
    page.get_by_role("link", name="Overview").click()
    expect(page.locator("#hot")).to_contain_text("Only administrators")
    expect(page.locator("#backups")).to_contain_text("Only administrators")
    expect(page.locator("#events li").first).to_be_visible()
    assert page.evaluate("fetch('v1/events?kind=admin', {headers: {'Kv-Console': '1'}}).then(answer => answer.json())") == {"events": []}
    # Behind a load balancer, the next request may reach another node.
    other = page.context.new_page()
    other.goto(f"http://127.0.0.1:{console.cluster.nodes[1].http}/")
    expect(other.locator(".user")).to_have_text("app")
    page.get_by_role("link", name="Commands").click()
    expect(run_command(page, "GET private")).to_contain_text("NOPERM")
    assert page.evaluate("localStorage.length + sessionStorage.length + document.cookie.length") == 0
    [cookie] = page.context.cookies()
    assert cookie["httpOnly"] and cookie["sameSite"] == "Strict" and not cookie["secure"], cookie
    # Another port of the host gets the cookie with its requests, and must gain nothing by it.
    with other_site(node) as port:
        stranger = page.context.new_page()
        stranger.goto(f"http://127.0.0.1:{port}/")
        attempt = "address => fetch(address, {credentials: 'include', headers: {'Kv-Console': '1'}}).then(() => 'read', () => 'refused')"
        assert stranger.evaluate(attempt, f"http://127.0.0.1:{node.http}/v1/kv/app:1") == "refused"
    press(page, "Log out")
    expect(page.locator("h1")).to_have_text("Log in")
    page.context.add_cookies([cookie])
    # The browser itself must not have learnt the password, or it would add it to other sites' requests.
    for tab in (page, other):
        assert tab.evaluate("fetch('v1/overview', {headers: {'Kv-Console': '1'}}).then(answer => answer.status)") == 401
    log_in(page, "root", "pässword-1")
    page.get_by_role("link", name="Events").click()
    expect(page.locator(".events")).to_contain_text("added the user app")
    assert "pässword" not in page.locator("main").inner_text()
    page.get_by_role("link", name="Commands").click()
    run_command(page, "ACL SETUSER root resetpass >another-password")
    expect(page.locator("h1")).to_have_text("Log in")


@check
def tls_secures_the_cookie_and_shows_the_certificate(console):
    if not console.is_thorough:
        return say("        (run only with --thorough)")
    with own_cluster() as cluster:
        folder = cluster.directory / "certificates"
        subprocess.run([ROOT / "scripts" / "certificates", "--out", folder, "--days", "90", "n1"], check=True, capture_output=True)
        files = {"tls.certificate": "n1.pem", "tls.key": "n1.key", "tls.ca": "ca.pem", "auth.bootstrap_file": "administrator"}
        cluster.define(1, "auto", {**SETTINGS, "http.tls": "true", "auth.required": "true", **{name: str(folder / file) for name, file in files.items()}})
        cluster.start(wait=False)
        node = cluster.nodes[0]
        wait_until(console.blank_page(), lambda: "action=bootstrap" in node.log_tail(100) and "serving HTTP" in node.log_tail(100))
        page = console.open(node=node, scheme="https", ignore_https_errors=True)
        log_in(page, *(folder / "administrator").read_text().strip().split(":", 1))
        assert [cookie["secure"] for cookie in page.context.cookies()] == [True]
        expect(page.locator(".node")).to_contain_text("expires in 90 days")


@check
def a_real_zone_is_lost_and_repaired(console):
    if not console.is_thorough:
        return say("        (run only with --thorough)")
    with own_cluster() as cluster:
        cluster.define(6, "auto", {**SETTINGS, "placement.replicas": "3", "placement.repair_after": "20s"}, zones=3)
        cluster.start(timeout=120)
        page = console.open(node=cluster.nodes[0])
        expect(page.locator("h1")).to_have_text("All is well")
        wait_until(page, lambda: all("last" in node for node in fetch_json(cluster.nodes[0].http, "/v1/overview", 30)["nodes"]))
        for name in ("3", "6"):
            cluster.kill(name)
        expect(page.locator("h1")).to_have_text("Zone rack-c is down")
        expect(page.locator("#verdict")).to_contain_text("The repair starts in")
        page.get_by_role("link", name="Events", exact=True).click()
        expect(page.locator(".events")).to_contain_text(re.compile(r"Group \d+ moved from node [36] to node [1245]"), timeout=120_000)


@check
def an_older_node_does_not_break_the_page(console):
    if not console.older:
        return say("        (run only with --older)")
    with own_cluster() as cluster:
        cluster.define(3, "auto", SETTINGS)
        cluster.program = console.older
        cluster.start(timeout=60)
        cluster.program = None
        for name in ("2", "3"):
            cluster.stop(name)
            cluster.start(timeout=60)
        page = console.open(node=cluster.nodes[1])
        expect(page.locator("h1")).to_have_text("All is well")
        expect(page.locator("#traffic")).to_contain_text("The past lacks the clients of node 1,")
        page.get_by_role("link", name="Events", exact=True).click()
        expect(page.locator(".events")).to_contain_text("Node 3 started")
