"""Turns the notation of a case into the bytes of its repetitions.

Commands are written as words, with ` ; ` between two commands:

    @h10  @h10'     a random key of the data `h10`, which is filled when first needed; another such key
    {a:50} {a:5-9}  a random number below 50; from 5 to below 9. One name has one value within a repetition
    {n}             the number of the repetition, which is new in each round
    [3 x{j} y]      the words three times, with j = 0, 1, 2, and new random numbers each time
    <32>            32 bytes of text
    $name  #name    an entry of TEXTS; the SHA1 of that script, which is loaded first
    dump:KEY        the server's own DUMP of that key

A number that is only a part of a word has seven digits. The class `Case` in data.py lists the options of a case.
"""

import functools
import hashlib
import random
import re

from data import DATA, TEXTS
from servers import Server, bulk

BATCH_BYTES = 128 << 10


@functools.cache
def prose() -> bytes:
    """A megabyte of text that compresses about as well as JSON does."""
    rng = random.Random(1)
    words = ["".join(rng.choices("etaoinshrdlucmfwyp", k=rng.randint(3, 9))) for _ in range(300)]
    pairs = (f'"{rng.choice(words[:12])}":"{rng.choice(words)}_{rng.randrange(1000)}",' for _ in range(70_000))
    return "".join(pairs).encode()


def data_in(text: str) -> list[str]:
    return re.findall(r"@([a-z]\w*)", text)


def unroll(text: str) -> str:
    """Replaces keys of data and repeated groups. An index becomes {=INDEX}."""

    def repeat(group: re.Match[str]) -> str:
        body = re.sub(r"\{(\w+):", r"{\1_%J:", group[2]).replace("{j}", "{=%J}")
        return " ".join(body.replace("%J", str(j)) for j in range(int(group[1])))

    text = re.sub(r"@([a-z]\w*)('*)", lambda m: "%s:{%s%s:%d}" % (m[1], m[1], "_" * len(m[2]), DATA[m[1]][0]), text)
    return re.sub(r"\[(\d+) (.*?)\]", repeat, text)


class Template:
    """Commands as a format string, and the names of the numbers that it needs."""

    NUMBER = re.compile(r"\{(n|=\d+|\w+:[\d-]+)\}")

    def __init__(self, text: str, server: Server | None = None):
        self.slots, self.server, self.offset = [], server, 0
        commands = [words for part in unroll(text).split(" ;") if (words := part.split())]
        self.commands = len(commands)
        self.format = b"".join(b"*%d\r\n" % len(words) + b"".join(map(self.word, words)) for words in commands)

    def word(self, word: str) -> bytes:
        if (constant := self.constant(word)) is not None:
            return bulk(constant).replace(b"%", b"%%")
        if whole := self.NUMBER.fullmatch(word):
            self.slots.append((whole[1], True))
            return b"%s"
        length = len(self.NUMBER.sub("1234567", word))
        return b"$%d\r\n%s\r\n" % (length, self.NUMBER.sub(self.digits, word.replace("%", "%%")).encode())

    def constant(self, word: str) -> bytes | None:
        if word[0] == "<" and word[-1] == ">":
            self.offset = (self.offset + 7919) % 200_000
            return prose()[self.offset : self.offset + int(word[1:-1])]
        if word[0] in "$#" and word[1:] in TEXTS:
            text = TEXTS[word[1:]].encode("latin-1")
            return text if word[0] == "$" else hashlib.sha1(text).hexdigest().encode()
        if word.startswith("dump:"):
            return self.server.call("DUMP", word[5:])
        if word.startswith("{=") and word[2:-1].isdigit():
            return word[2:-1].encode()
        return None

    def digits(self, number: re.Match[str]) -> str:
        if number[1][0] == "=":
            return number[1][1:].zfill(7)
        self.slots.append((number[1], False))
        return "%07d"

    def render(self, numbers: "Numbers") -> list[bytes]:
        """The bytes of each repetition."""
        columns = [[bulk(b"%d" % x) for x in numbers[name]] if is_word else numbers[name] for name, is_word in self.slots]
        return [self.format % row for row in zip(*columns)] if columns else [self.format % ()] * numbers.count


class Numbers(dict):
    """The values of each name in `count` repetitions."""

    def __init__(self, first: int, count: int, seed: int = 0):
        super().__init__(n=range(first, first + count))
        self.count, self.rng = count, random.Random(f"{first} {seed}")

    def __missing__(self, name: str) -> list[int]:
        self[name] = self.rng.choices(range(*map(int, name.split(":")[1].split("-"))), k=self.count)
        return self[name]


def batches(repetitions: list[bytes], size: int) -> list[bytes]:
    return [b"".join(repetitions[at : at + size]) for at in range(0, len(repetitions), size)]


def large_batches(repetitions: list[bytes]) -> list[bytes]:
    return batches(repetitions, max(1, BATCH_BYTES // len(repetitions[0])))


def filling(text: str, count: int, seed: int = 0) -> list[bytes]:
    return large_batches(Template(text).render(Numbers(0, count, seed)))
