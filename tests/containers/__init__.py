"""Build the image, and run ``docker-compose.yml``: `make test-containers`."""
