"""Rendering of the recovery kit as a printable, self-contained HTML page without scripts or links."""

from __future__ import annotations

from html import escape
from typing import TYPE_CHECKING, Final

from capsa.core.keystore.kit import AFTERWORD, AT_A_TERMINAL, LOST, Kit
from capsa.core.members.cards import format_card
from capsa.core.text.armour import SCHEME_CARD, SCHEME_INVITE

if TYPE_CHECKING:
    import segno

_STYLE: Final = """
@page { margin: 12mm 16mm; }
* { box-sizing: border-box; }
html { background: #fff; color: #111; }
body { font: 10pt/1.3 Georgia, "Times New Roman", serif; max-width: 190mm; margin: 0 auto; padding: 1em; }
h1 { font-size: 17pt; margin: 0 0 .2em; }
h2 { font-size: 11.5pt; margin: .7em 0 .3em; border-bottom: 1px solid #999; }
p { margin: .3em 0; }
table { border-collapse: collapse; }
th, td { text-align: left; font-weight: normal; padding: 0 1em 0 0; vertical-align: baseline; }
code, pre, .words, .facts td { font-family: "DejaVu Sans Mono", Menlo, Consolas, monospace; font-size: 9pt; }
.facts td { font-size: 8pt; overflow-wrap: anywhere; }
.words { width: 100%; font-size: 10.5pt; margin-bottom: .6em; table-layout: fixed; break-inside: avoid; }
.words td { border: 1px solid #bbb; padding: .2em .4em; white-space: nowrap; }
.words small { display: inline-block; width: 1.2em; text-align: right; color: #555; }
.card { display: grid; grid-template-columns: 62mm 1fr; gap: 5mm; break-inside: avoid; align-items: start; }
.card svg { display: block; width: 62mm; height: 62mm; }
.card p { font-size: 9pt; }
.card pre { margin: 0; line-height: 1.22; overflow-x: auto; }
ol { margin: .3em 0; padding-left: 1.4em; }
@media print { body { max-width: none; padding: 0; font-size: 9pt; } }
@media screen and (max-width: 47em) {
  .card { grid-template-columns: minmax(0, 1fr); }
  .words tr { display: grid; grid-template-columns: 1fr 1fr; }
}
"""
_COLUMNS: Final = 6

_ERROR_LEVEL: Final = "l"
"""The lowest error correction level of QR codes. Filed paper suffers little damage, and a smaller code scans better."""
_CASELESS: Final = (SCHEME_CARD, SCHEME_INVITE)


def draw_kit(kit: Kit) -> str:
    """Render the recovery kit as an HTML page, with the contact card as a QR code."""
    code = text_code(format_card(kit.printed))
    return kit_page(kit, code.svg_inline(border=4, omitsize=True, dark="#000", light="#fff"))


def text_code(text: str) -> segno.QRCode:
    """Encode a text as a QR code; raise `ValueError` if the text is too long.

    Contact cards and invites are case-insensitive, and are encoded in upper case, which gives a smaller code.
    """
    import segno

    if text.startswith(_CASELESS):
        return segno.make_qr(text.upper(), error=_ERROR_LEVEL, mode="alphanumeric", boost_error=False)
    return segno.make_qr(text, error=_ERROR_LEVEL, boost_error=False)


def kit_page(kit: Kit, code: str) -> str:
    """Return the HTML of the recovery kit. `code` is the contact card's QR code as an `svg` element.

    The recovery words come first, because nothing can replace them. The QR code comes last, so that a photo of it does
    not show the words.
    """
    facts = "".join(
        f"<tr><th>{noun}</th><td>{escape(' '.join(filter(None, fact)))}</td></tr>" for noun, *fact in kit.facts
    )
    steps = "".join(f"<li>{escape(what)} <code>{command}</code></li>" for what, command in LOST)
    commands = "".join(f"<tr><th><code>{command}</code></th><td>{note}</td></tr>" for command, note in AT_A_TERMINAL)
    lines = "\n".join(f"<b>{number:2}</b>  {groups}  <b>{check}</b>" for number, groups, check in kit.lines)
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="robots" content="noindex">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>capsa recovery kit</title>
<style>{_STYLE}</style>
</head>
<body>
<h1>capsa recovery kit</h1>
<h2>The recovery words</h2>
<table class="words">{_rows(kit.words)}</table>
<p>{escape(kit.introduction)}</p>
<table class="facts">{facts}</table>
<h2>If the computer is lost</h2>
<ol>{steps}</ol>
<p>Or at a terminal:</p>
<table>{commands}</table>
<h2>The contact card</h2>
<div class="card">
<div>{code}
<p>The code and the lines are the same card. Type each line whole: its last three characters check it.</p>
<p>{escape(AFTERWORD)}</p></div>
<pre tabindex="0">{SCHEME_CARD}:
{lines}</pre>
</div>
</body>
</html>
"""


def _rows(words: tuple[str, ...]) -> str:
    cells = [f"<td><small>{number}</small> {word}</td>" for number, word in enumerate(words, 1)]
    rows = (cells[start : start + _COLUMNS] for start in range(0, len(cells), _COLUMNS))
    return "".join(f"<tr>{''.join(row)}</tr>" for row in rows)
