"""Programs that are compared with surecount. Each has a folder."""
