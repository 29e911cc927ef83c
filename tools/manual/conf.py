"""Sphinx's configuration for the manual's site, which loads nothing from other servers."""

from __future__ import annotations

from pathlib import Path

project = "capsa"
root_doc = "README"
extensions = ["myst_parser"]
myst_heading_anchors = 6
highlight_language = "text"
smartquotes = False  # They would turn the two hyphens of an option into a dash.

html_theme = "furo"
html_title = "capsa manual"
html_static_path = ["manual.css"]
html_css_files = ["manual.css"]
html_search_scorer = str(Path(__file__).with_name("ranking.js"))
html_copy_source = False
html_show_copyright = False
html_use_index = False
