"""Routes for albums."""

from __future__ import annotations

from capsa.faces.http.operations import Routes

routes = Routes()
