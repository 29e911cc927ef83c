"""The owner's keys: `unlock` them, give them a `new_passphrase`, keep them in the `keychain`, print them as a `kit`.

May use, of the packages beside it: `home`, `members`.
"""
