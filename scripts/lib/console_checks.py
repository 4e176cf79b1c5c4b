"""The checks of scripts/check-console, in their order. Each gets a `Console`."""

import itertools
import pathlib
import re
import signal
import time
import urllib.parse

from playwright.sync_api import expect

from console_browser import large_overview, other_site, wait_until
from local_cluster import say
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
    page = console.open(key_address("long", prefix="page*"))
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
    confirm(page, "Save")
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
    reach("link", "tab:1 string").press("Enter")
    expect(page.locator("#value h2")).to_be_focused()
    edit = reach("button", "Edit")
    page.keyboard.press("Enter")
    page.keyboard.press("Control+A")
    page.keyboard.type("new")
    reach("button", "Save").press("Enter")
    expect(edit).to_be_focused()
    expect(page.get_by_role("status")).to_have_text("The change was saved.")
    assert console.command("GET", "tab:1") == "new"


# Tries every way for a page to use a node, and returns the ways that gave it something.
TRESPASS = """async (node) => {
  const gains = [];
  const attempt = (name, promise) => promise.then(() => gains.push(name), () => {});
  const load = (tag, attributes) => new Promise((onload, onerror) =>
    document.body.append(Object.assign(document.createElement(tag), attributes, { onload, onerror })));
  const write = JSON.stringify({ commands: [["SET", "guarded", "changed"]] });
  const post = (path, body) => fetch(node + path, { method: "POST", mode: "no-cors", body }).catch(() => {});
  await Promise.all([
    attempt("read", fetch(`${node}/v1/kv/guarded`)),
    attempt("overview", fetch(`${node}/v1/overview`)),
    attempt("put", fetch(`${node}/v1/kv/guarded`, { method: "PUT", body: "changed" })),
    attempt("script", load("script", { src: `${node}/v1/kv/script` })),
    attempt("image", load("img", { src: `${node}/v1/kv/image` })),
    post("/v1/commands", write), post("/v1/kv/guarded/increment"),
    post("/v1/batch", JSON.stringify({ operations: [{ op: "delete", keyUtf8: "guarded" }] })),
    load("img", { src: `${node}/put?key=guarded&val=changed`, referrerPolicy: "no-referrer" }).catch(() => {}),
    load("iframe", { src: `${node}/`, name: "frame" }),
  ]);
  const form = Object.assign(document.createElement("form"), { method: "post", action: `${node}/v1/kv/guarded/increment`, target: "sink" });
  await load("iframe", { name: "sink" });
  document.body.append(form);
  await new Promise((resolve) => { document.querySelector("[name=sink]").onload = resolve; form.submit(); });
  return gains;
}"""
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

    leader = cluster.wait_leader()
    viewer = next(node for node in cluster.nodes if node is not leader)
    page = fail(leader, viewer, signal.SIGKILL, "down", "the killed leader")
    expect(page.locator("#verdict")).to_contain_text("Every shard has a leader")
    restart(leader, page)
    page = fail(viewer, viewer, signal.SIGKILL, "not answering", "the page's own killed node")
    expect(page.locator("#verdict a").first).to_contain_text("Open the console of node")
    restart(viewer, page)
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
    expect(page.locator(".key-list .mono")).to_have_text(["app:1"])
    page.get_by_role("link", name="Commands").click()
    expect(run_command(page, "GET private")).to_contain_text("NOPERM")
    assert page.evaluate("localStorage.length + sessionStorage.length + document.cookie.length") == 0
    # The browser itself must not have learnt the password, or it would add it to other sites' requests.
    assert page.evaluate("fetch('v1/overview', {headers: {'Kv-Console': '1'}}).then(answer => answer.status)") == 401
    press(page, "Log out")
    expect(page.locator("h1")).to_have_text("Log in")
