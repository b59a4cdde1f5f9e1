"""The Markdown pages name only files, headings and messages that exist."""

import os
import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PRODUCT = ("engine", "persistence", "replication", "cluster", "server")


def files(suffix: str) -> list[pathlib.Path]:
    found = []
    for directory, below, names in os.walk(ROOT):
        below[:] = [name for name in below if name not in ("target", "node_modules", ".git")]
        found += [pathlib.Path(directory, name) for name in names if name.endswith(suffix)]
    return found


def anchors(page: pathlib.Path) -> set[str]:
    headings = re.findall(r"(?m)^#+ (.*)", page.read_text())
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def product_source() -> str:
    """The product's code without its tests and comments."""
    parts = []
    for path in files(".rs"):
        names = path.relative_to(ROOT).parts
        if names[0] in PRODUCT and not {"tests", "tests.rs"} & set(names):
            code = re.split(r"#\[cfg\(test\)\]\nmod \w+ \{", path.read_text())[0]
            parts.append(re.sub(r"(?m)^\s*//.*", "", code))
    return "".join(parts)


class Pages(unittest.TestCase):
    def test_links_lead_to_files_and_headings(self) -> None:
        broken = []
        for page in files(".md"):
            for link in re.findall(r"\]\(([^)\s:]+)\)", page.read_text()):
                name, _, anchor = link.partition("#")
                target = page.parent / name if name else page
                if not target.exists() or anchor and anchor not in anchors(target):
                    broken.append(f"{page.relative_to(ROOT)}: {link}")
        self.assertEqual(broken, [])

    def test_named_sources_exist(self) -> None:
        missing = [
            f"{page.relative_to(ROOT)}: {name}"
            for page in files(".md")
            for name in re.findall(rf"`((?:{'|'.join(PRODUCT)}|tests)/[a-z0-9_/.-]+)`", page.read_text())
            if not (ROOT / name).exists() and not (page.parent / name).exists()
        ]
        self.assertEqual(missing, [])

    def test_troubleshooting_quotes_the_texts_of_the_product(self) -> None:
        first_cells = re.findall(r"(?m)^\| (`[^|]*)", (ROOT / "docs/troubleshooting.md").read_text())
        pieces = [piece.strip() for cell in first_cells for text in re.findall("`([^`]+)`", cell) for piece in text.split("…")]
        self.assertGreater(len(pieces), 300)
        source = product_source()
        self.assertEqual([piece for piece in pieces if piece not in source], [])
