"""Where a home answers HTTP and how browsers are let in (`endpoint`), and its own `certificates`.

May use, of the packages beside it: `home`.
"""
