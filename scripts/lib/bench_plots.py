"""Draw line plots as inline SVG. The page's style sheet gives the colours."""

import html
import math
import typing

HEIGHT = 220
LEFT, RIGHT, TOP, BOTTOM = 46, 18, 24, 40
# Lines with more points than this get no dots.
DOTS_MAX = 12


class Line(typing.NamedTuple):
    label: str
    # CSS classes: `first` or `second`, and optionally `dashed`.
    style: str
    points: list


class Axis(typing.NamedTuple):
    title: str
    # Pairs of a value and its label, in ascending order. The axis spans them.
    ticks: list
    scale: typing.Callable = float

    def share(self, value):
        low, high = self.scale(self.ticks[0][0]), self.scale(self.ticks[-1][0])
        return (self.scale(value) - low) / (high - low)


def short_number(value):
    if value >= 1e6:
        return f"{value / 1e6:g}M"
    return f"{value / 1e3:g}k" if value >= 1e3 else f"{value:g}"


def linear_axis(title, highest, steps_max=5):
    """An axis from 0 with round, whole steps."""
    highest = max(highest, 1)
    power = 10 ** max(0, math.floor(math.log10(highest / steps_max)))
    step = next(power * factor for factor in (1, 2, 5, 10) if power * factor * steps_max >= highest)
    return Axis(title, [(step * i, short_number(step * i)) for i in range(math.ceil(highest / step) + 1)])


def logarithmic_axis(title, values):
    low = math.floor(math.log10(min(values)))
    high = max(low + 1, math.ceil(math.log10(max(values))))
    return Axis(title, [(10.0 ** power, f"{10.0 ** power:,g}") for power in range(low, high + 1)], math.log10)


def plot(title, x_axis, y_axis, lines, width=340):
    def x(value):
        return round(LEFT + x_axis.share(value) * (width - LEFT - RIGHT), 1)

    def y(value):
        return round(HEIGHT - BOTTOM - y_axis.share(value) * (HEIGHT - TOP - BOTTOM), 1)

    shapes = [f'<text x="0" y="10">{html.escape(y_axis.title)}</text>',
              f'<text x="{(LEFT + width - RIGHT) / 2}" y="{HEIGHT - 5}" text-anchor="middle">{html.escape(x_axis.title)}</text>']
    for value, label in y_axis.ticks:
        shapes.append(f'<path class="grid" d="M{LEFT} {y(value)}H{width - RIGHT}"/>'
                      f'<text x="{LEFT - 8}" y="{y(value) + 4}" text-anchor="end">{label}</text>')
    for value, label in x_axis.ticks:
        shapes.append(f'<text x="{x(value)}" y="{HEIGHT - BOTTOM + 17}" text-anchor="middle">{label}</text>')
    for line in lines:
        shapes.append(f'<polyline class="{line.style}" points="{" ".join(f"{x(a)},{y(b)}" for a, b in line.points)}"/>')
        if len(line.points) <= DOTS_MAX:
            shapes += [f'<circle class="{line.style}" cx="{x(a)}" cy="{y(b)}" r="2.5"><title>{b:,g}</title></circle>' for a, b in line.points]
    legend = "".join(f'<span><i class="{line.style}"></i>{html.escape(line.label)}</span>' for line in lines)
    return (f'<figure><figcaption>{html.escape(title)}</figcaption>'
            f'<svg viewBox="0 0 {width} {HEIGHT}" role="img" aria-label="{html.escape(title)}">{"".join(shapes)}</svg>'
            f'<div class="legend">{legend}</div></figure>')
