"""Manage the owner's keys: unlock them, change their passphrase, use the keychain, and make the recovery kit."""
