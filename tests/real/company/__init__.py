"""A company's platform, of which nothing was prepared for surecount."""
