"""Other nodes: sessions with them (`links`), the `routes` there, and whether they are present (`liveness`).

May use, of the packages beside it: `members`, `state`.
"""
