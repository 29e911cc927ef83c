"""Reading passphrases and other secrets for commands, from prompts, files and the environment."""
