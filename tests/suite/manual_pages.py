"""Commands and tables of the pages in docs/, so that tests run what a reader would type."""

import itertools
import re
import textwrap

from cluster_nodes import ROOT


def section(page: str, heading: str) -> list[str]:
    """Lines between a heading of a page and the next one."""
    lines = (ROOT / "docs" / page).read_text().splitlines()
    start = next(number for number, line in enumerate(lines) if re.fullmatch(f"#+ {re.escape(heading)}", line))
    return list(itertools.takewhile(lambda line: not line.startswith("#"), lines[start + 1 :]))


def blocks(page: str, heading: str) -> list[str]:
    """Indented blocks of a section."""
    groups = itertools.groupby(section(page, heading), lambda line: line.startswith("    "))
    return [textwrap.dedent("\n".join(lines)) for is_code, lines in groups if is_code]


def rows(page: str, heading: str) -> list[list[str]]:
    """Cells of a section's first table, without its head."""
    lines = itertools.dropwhile(lambda line: not line.startswith("|---"), section(page, heading))
    _, *body = itertools.takewhile(lambda line: line.startswith("|"), lines)
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in body]


def quoted(text: str) -> list[str]:
    """Parts of a text that stand in backticks."""
    return re.findall("`([^`]+)`", text)
