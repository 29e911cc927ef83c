"""The owner's keys: `unlock` them, keep them in the system's `keychain`, print them as a `kit`.

May use, of the packages beside it: `home`, `members`.
"""
