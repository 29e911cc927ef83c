"""Other nodes: sessions with them (`links`), the `routes` there, and whether they are present (`liveness`)."""
