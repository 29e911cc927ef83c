"""The owner's catalog: read it (`current`, `contents`), add to it (`writer`, `recorder`), and remove from it.

May use, of the packages beside it: `copies`, `puts`.
"""
