"""What CI shows with real processes. Each job serves many checks, since its start costs some 20 CPU seconds."""
