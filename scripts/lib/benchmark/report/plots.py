"""Draw line plots as inline SVG. The page's style sheet gives the colours."""

import math
from collections.abc import Callable, Sequence
from html import escape
from typing import NamedTuple

HEIGHT = 220
LEFT, RIGHT, TOP, BOTTOM = 46, 18, 24, 40
# Lines with more points than this get no dots.
DOTS_MAX = 12


class Line(NamedTuple):
    label: str
    # CSS classes: `first` or `second`, and optionally `dashed`.
    style: str
    # The values at x = 1, 2, 3 and so on.
    values: list[float]


class Axis(NamedTuple):
    title: str
    # Pairs of a value and its label, in ascending order. The axis spans them.
    ticks: Sequence[tuple[float, str]]
    scale: Callable[[float], float] = float

    def position(self, value: float, start: int, end: int) -> float:
        low, high = self.scale(self.ticks[0][0]), self.scale(self.ticks[-1][0])
        return round(start + (self.scale(value) - low) / (high - low) * (end - start), 1)


def short_number(value: float) -> str:
    if value >= 1e6:
        return f"{value / 1e6:g}M"
    return f"{value / 1e3:g}k" if value >= 1e3 else f"{value:g}"


def linear_axis(title: str, highest: float, steps_max: int = 5) -> Axis:
    """An axis from 0 with round, whole steps."""
    highest = max(highest, 1)
    power = 10 ** max(0, math.floor(math.log10(highest / steps_max)))
    step = next(power * factor for factor in (1, 2, 5, 10) if power * factor * steps_max >= highest)
    return Axis(title, [(step * i, short_number(step * i)) for i in range(math.ceil(highest / step) + 1)])


def logarithmic_axis(title: str, values: list[float]) -> Axis:
    low = math.floor(math.log10(min(values)))
    high = max(low + 1, math.ceil(math.log10(max(values))))
    return Axis(title, [(10.0**power, f"{10.0**power:,g}") for power in range(low, high + 1)], math.log10)


def plot(title: str, x_axis: Axis, y_axis: Axis, lines: list[Line], width: int = 340) -> str:
    def text(label: str, x: float, y: float, anchor: str = "middle") -> str:
        return f'<text x="{x}" y="{y}" text-anchor="{anchor}">{escape(label)}</text>'

    right, bottom = width - RIGHT, HEIGHT - BOTTOM
    shapes = [text(y_axis.title, 0, 10, "start"), text(x_axis.title, (LEFT + right) / 2, HEIGHT - 5)]
    shapes += [text(label, x_axis.position(value, LEFT, right), bottom + 17) for value, label in x_axis.ticks]
    for value, label in y_axis.ticks:
        y = y_axis.position(value, bottom, TOP)
        shapes += [f'<path class="grid" d="M{LEFT} {y}H{right}"/>', text(label, LEFT - 8, y + 4, "end")]
    for _, style, values in lines:
        points = [(x_axis.position(number, LEFT, right), y_axis.position(value, bottom, TOP), value)
                  for number, value in enumerate(values, 1)]
        shapes.append(f'<polyline class="{style}" points="{" ".join(f"{x},{y}" for x, y, _ in points)}"/>')
        if len(points) <= DOTS_MAX:
            shapes += [f'<circle class="{style}" cx="{x}" cy="{y}" r="2.5"><title>{value:,g}</title></circle>'
                       for x, y, value in points]
    legend = "".join(f'<span><i class="{line.style}"></i>{escape(line.label)}</span>' for line in lines)
    return (f"<figure><figcaption>{escape(title)}</figcaption>"
            f'<svg viewBox="0 0 {width} {HEIGHT}" role="img" aria-label="{escape(title)}">{"".join(shapes)}</svg>'
            f'<div class="legend">{legend}</div></figure>')
