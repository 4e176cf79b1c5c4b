"""MkDocs hooks that make the site show what a code host shows, and write the search index.

Pages are rendered with GitHub's parser instead of Python-Markdown, which reads lists and code fences differently.
"""

import collections
import html
import json
import logging
import os
import re
import shutil
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cmarkgfm  # type: ignore[import-not-found]
from mkdocs.structure.files import File  # type: ignore[import-not-found]
from mkdocs.structure.toc import get_toc  # type: ignore[import-not-found]

ROOT = Path(__file__).resolve().parents[3]
# Pages outside docs, by their names in mkdocs.yml.
OUTSIDE_PAGES = {"overview.md": "README.md", "changelog.md": "CHANGELOG.md", "contributing.md": "CONTRIBUTING.md"}
LUNR = {"lunr.js": "/usr/share/javascript/lunr/lunr.js", "lunr-licence.txt": "/usr/share/doc/libjs-lunr/copyright"}
TOPICS = Path(__file__).with_name("topics.toml")
HEADING = re.compile(r"<h([1-6])>(.*?)</h\1>")
# A row of the reference whose first cell names a setting, a metric or a Redis command.
NAMED_ROW = re.compile(r"(?s)<tr>(\s*<td><code>([^<]+)</code></td>.*?)</tr>")
PAGES_OF_ROWS = {"reference/settings.md", "reference/metrics.md", "reference/redis-commands.md"}

log = logging.getLogger("mkdocs.hooks")
urls: dict[Path, str] = {}
linked_sources: set[Path] = set()
search_entries: list[dict[str, Any]] = []


def on_files(files: Any, config: Any) -> Any:
    for name, source in OUTSIDE_PAGES.items():
        file = File(name, config.docs_dir, config.site_dir, use_directory_urls=False)
        file.abs_src_path = str(ROOT / source)
        files.append(file)
    for state in (urls, linked_sources, search_entries):
        state.clear()
    urls.update({Path(file.abs_src_path).resolve(): file.url for file in files})
    return files


def on_nav(nav: Any, files: Any, **_: Any) -> Any:
    listed = {page.file.src_uri for page in nav.pages}
    for file in files.documentation_pages():
        if file.src_uri not in listed:
            log.warning(f"docs/{file.src_uri} is missing from the navigation; add it to mkdocs.yml")
    return nav


def on_page_markdown(_markdown: str, **_: Any) -> str:
    """Leaves nothing for Python-Markdown."""
    return ""


def on_page_content(_content: str, page: Any, **_: Any) -> str:
    source = Path(page.file.abs_src_path)
    text = source.read_text()
    if re.search(r"(?m)^```mermaid", text):
        log.warning(f"{source.relative_to(ROOT)}: the site cannot draw mermaid blocks; use text or an SVG file")
    # Without this option, comments and the README's <img> would be dropped.
    content = cmarkgfm.github_flavored_markdown_to_html(text, options=cmarkgfm.Options.CMARK_OPT_UNSAFE)
    content = re.sub(
        r'(<(?:a|img) [^>]*?(?:href|src)=")([^"#]+)', lambda link: link[1] + url_of(link[2], source, page.url), content
    )
    content, headings = with_anchors(content)
    page.toc = get_toc([heading for heading in headings if heading["level"] == 2])
    if page.file.src_uri in PAGES_OF_ROWS:
        content = NAMED_ROW.sub(lambda row: f'<tr id="row-{row[2].replace(" ", "-")}">{row[1]}</tr>', content)
    search_entries.extend(entries(content, page))
    return str(content)


def on_post_build(config: Any) -> None:
    site = Path(config.site_dir)
    add_topics()
    # A script, because a page that is opened from a folder cannot fetch JSON.
    (site / "search-entries.js").write_text(f"const searchEntries = {json.dumps(search_entries, indent=0)};\n")
    # The site has no address for a sitemap to list, and lintian rejects the timestamp in the compressed one.
    for sitemap in site.glob("sitemap.xml*"):
        sitemap.unlink()
    for name, source in LUNR.items():
        shutil.copyfile(source, site / name)
    for path in linked_sources:
        write_source_page(path, site)


def plain(markup: str) -> str:
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup)).split())


def url_of(target: str, source: Path, page_url: str) -> str:
    """Turns a link between files into a link between pages. A broken link stays, for scripts/site to report."""
    path = (source.parent / target).resolve()
    if ":" in target or not path.exists() or not path.is_relative_to(ROOT):
        return target
    if path not in urls:
        linked_sources.add(path)
    return os.path.relpath(urls.get(path) or source_url(path), os.path.dirname(page_url) or ".")


def with_anchors(content: str) -> tuple[str, list[dict[str, Any]]]:
    """Gives each heading the anchor that GitHub gives it."""
    headings: list[dict[str, Any]] = []
    seen: collections.Counter[str] = collections.Counter()

    def anchored(heading: re.Match[str]) -> str:
        level, title = int(heading[1]), plain(heading[2])
        name = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
        anchor = f"{name}-{seen[name]}" if seen[name] else name
        seen[name] += 1
        headings.append({"level": level, "id": anchor, "name": html.escape(title), "children": []})
        return f'<h{level} id="{anchor}">{heading[2]}<a class="anchor" href="#{anchor}"></a></h{level}>'

    return HEADING.sub(anchored, content), headings


def entries(content: str, page: Any) -> Iterator[dict[str, str]]:
    """An entry for each section, and for each row that has an anchor."""
    part = page.ancestors[-1].title if page.ancestors else "Start"
    row, heading = r'(?s)<tr id="([^"]*)">\s*<td>(.*?)</td>(.*?)</tr>', r'(?s)<h\d id="([^"]*)">(.*?)</h\d>'
    sections = re.findall(heading + r"(.*?)(?=<h\d |\Z)", re.sub(row, "", content))
    for anchor, title, body in sections + re.findall(row, content):
        place = {"url": f"{page.url}#{anchor}", "part": part, "page": page.title}
        yield place | {"title": plain(title), "text": plain(separated(body))}


def add_topics() -> None:
    """Gives the search entries the other words that readers use for their topics."""
    by_url = {entry["url"]: entry for entry in search_entries}
    for page, sections in tomllib.loads(TOPICS.read_text()).items():
        for anchor, topics in sections.items():
            if entry := by_url.get(f"{page.removesuffix('.md')}.html#{anchor}"):
                entry["topics"] = topics
            else:
                log.warning(f"{TOPICS.relative_to(ROOT)} names {page}#{anchor}, but there is no such heading")


def separated(markup: str) -> str:
    """Marks the ends of list items and table cells, which would otherwise run together in a result's excerpt."""
    return re.sub(r"(?<![.:;?!\s])(?=</(?:li|td|th)>)", " ·", markup)


def source_url(path: Path) -> str:
    return f"files/{path.relative_to(ROOT)}.html"


def write_source_page(path: Path, site: Path) -> None:
    """Shows a file outside docs, or lists a folder. Packages lack most of these, and browsers download the others."""
    if path.is_dir():
        text = "\n".join(sorted(str(file.relative_to(ROOT)) for file in path.rglob("*") if file.is_file()))
    else:
        text = path.read_text()
    name, page = html.escape(str(path.relative_to(ROOT))), site / source_url(path)
    page.parent.mkdir(parents=True, exist_ok=True)
    page.write_text(
        f'<!doctype html>\n<meta charset="utf-8">\n<title>{name}</title>\n'
        f'<link rel="stylesheet" href="{os.path.relpath(site / "manual.css", page.parent)}">\n'
        f'<main class="source"><h1>{name}</h1>\n<pre>{html.escape(text)}</pre></main>\n'
    )
