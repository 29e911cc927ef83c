"""Handle the requests of local commands. `server` dispatches each request to the module for its subject."""
