"""Setting up scheduled backups from a command: the prompts for the user, and installing the node's service."""
