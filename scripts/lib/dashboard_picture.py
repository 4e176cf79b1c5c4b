"""Draw a Grafana dashboard as SVG without running Grafana.

The data comes from the dashboard's Prometheus queries. The layout follows Grafana's 24-column grid.
"""

import html
import math
import re

COLUMN, ROW, GAP = 50, 26, 8
COLORS = ["#73bf69", "#5794f2", "#f2cc0c", "#ff780a", "#f2495c", "#b877d9", "#8ab8ff", "#96d98d"]
SERIES_MAX, LEGEND_MAX, STAT_MAX = 8, 4, 3


def number(value, unit):
    """A value as a person reads it."""
    if value is None or math.isnan(value):
        return "–"
    if unit == "percentunit":
        return f"{value * 100:.3g} %"
    if unit == "s":
        for factor, name in ((1, "s"), (1e-3, "ms"), (1e-6, "µs")):
            if abs(value) >= factor:
                return f"{value / factor:.3g} {name}"
        return f"{value:.3g} s"
    base, names = (1024, ["B", "KiB", "MiB", "GiB", "TiB"]) if unit == "bytes" else (1000, ["", "K", "M", "G"])
    place = 0
    while abs(value) >= base and place + 1 < len(names):
        value /= base
        place += 1
    text = f"{value:.3g} {names[place]}".rstrip()
    return text + "/s" if unit == "ops" else text


def text(x, y, words, size=12, fill="#ccccdc", anchor="start", weight="normal"):
    return (f'<text x="{x:.0f}" y="{y:.0f}" font-size="{size}" fill="{fill}" text-anchor="{anchor}" '
            f'font-weight="{weight}">{html.escape(words)}</text>')


def legend(target, labels):
    form = target.get("legendFormat") or ", ".join(labels.values())
    return re.sub(r"\{\{\s*(\w+)\s*\}\}", lambda match: labels.get(match[1], ""), form)


def gather(panel, ask_range):
    """The panel's series: name and points (time, value), the largest first."""
    series = []
    for target in panel["targets"]:
        for found in ask_range(target["expr"]):
            points = [(float(time), float(value)) for time, value in found["values"]]
            points = [(time, value) for time, value in points if math.isfinite(value)]
            if points:
                series.append((legend(target, found["metric"]), points))
    return series


def stat(series, unit, x, y, width, height):
    if not series:
        return [text(x + width / 2, y + height / 2 + 16, "No data", 16, "#8e8e99", "middle")]
    if len(series) == 1:
        return [text(x + width / 2, y + height / 2 + 24, number(series[0][1][-1][1], unit), 40, COLORS[0], "middle", "bold")]
    step = width / min(len(series), STAT_MAX)
    drawn = []
    for place, (name, points) in enumerate(series[:STAT_MAX]):
        middle = x + step * (place + 0.5)
        shown = number(points[-1][1], unit)
        size = min(26, int(step / max(1, len(shown)) * 1.5))
        drawn.append(text(middle, y + height / 2 + 16, shown, size, COLORS[0], "middle", "bold"))
        drawn.append(text(middle, y + height - 14, name[:int(step / 6)], 10, "#8e8e99", "middle"))
    return drawn


def lines(series, unit, x, y, width, height):
    if not series:
        return [text(x + width / 2, y + height / 2, "No data", 16, "#8e8e99", "middle")]
    series = sorted(series, key=lambda one: -max(value for _, value in one[1]))[:SERIES_MAX]
    left, right, top, bottom = x + 70, x + width - 12, y + 34, y + height - 40
    start = min(points[0][0] for _, points in series)
    end = max(max(points[-1][0] for _, points in series), start + 1)
    highest = max(max(value for _, value in points) for _, points in series) or 1
    drawn = []
    for place in range(4):
        level = bottom - (bottom - top) * place / 3
        drawn.append(f'<line x1="{left}" y1="{level:.0f}" x2="{right}" y2="{level:.0f}" stroke="#2c3235"/>')
        drawn.append(text(left - 6, level + 4, number(highest * place / 3, unit), 10, "#8e8e99", "end"))
    for place, (name, points) in enumerate(series):
        color = COLORS[place % len(COLORS)]
        path = " ".join(
            f"{left + (right - left) * (time - start) / (end - start):.1f},{bottom - (bottom - top) * max(value, 0) / highest:.1f}"
            for time, value in points)
        drawn.append(f'<polyline points="{path}" fill="none" stroke="{color}" stroke-width="1.5"/>')
        if place < LEGEND_MAX:
            column = left + (right - left) * place / LEGEND_MAX
            drawn.append(f'<rect x="{column:.0f}" y="{y + height - 22:.0f}" width="12" height="4" fill="{color}"/>')
            drawn.append(text(column + 18, y + height - 16, name[:22], 10))
    return drawn


def draw(dashboard, ask_range):
    """The dashboard as the text of an SVG file."""
    panels = dashboard["panels"]
    width = 24 * COLUMN + GAP
    height = max(panel["gridPos"]["y"] + panel["gridPos"]["h"] for panel in panels) * ROW + 40 + GAP
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" font-family="Inter, Helvetica, Arial, sans-serif">',
        f'<rect width="{width}" height="{height}" fill="#111217"/>',
        text(GAP * 2, 26, dashboard["title"], 18, "#ffffff", weight="bold"),
    ]
    for panel in panels:
        place = panel["gridPos"]
        x, y = place["x"] * COLUMN + GAP, place["y"] * ROW + 40
        wide, high = place["w"] * COLUMN - GAP, place["h"] * ROW - GAP
        unit = panel.get("fieldConfig", {}).get("defaults", {}).get("unit", "short")
        parts.append(f'<rect x="{x}" y="{y}" width="{wide}" height="{high}" rx="3" fill="#181b1f" stroke="#25292e"/>')
        parts.append(text(x + 10, y + 20, panel["title"], 13, "#ffffff"))
        paint = stat if panel["type"] == "stat" else lines
        parts += paint(gather(panel, ask_range), unit, x, y, wide, high)
    return "\n".join([*parts, "</svg>", ""])
