"""Other nodes: which are alive (`failure_detector`), where they answer, and how reliable they were."""
