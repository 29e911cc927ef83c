"""Publications: folders that all members may read. `publisher` writes them, `reader` reads others'.

May use, of the packages beside it: `catalog`, `commit`, `copies`, `gets`, `listings`, `thumbnails`.
"""
