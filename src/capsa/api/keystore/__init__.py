"""The owner's keys: opened, lent for a while, kept in the keychain, printed."""
