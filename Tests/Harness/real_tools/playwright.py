"""Playwright installs a browser for each project from a host on loopback. A script stands in for the browser."""

import re
from pathlib import Path

import pypi
from real_tools import shared_cache
from real_tools.served_case import ServedCase, as_zip, payload

BROWSERS = {"hot": ("firefox", "firefox/firefox"), "old": ("webkit", "pw_run.sh")}


class Playwright(ServedCase):
    profile = "Playwright"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.variables["PYTHONPATH"] = pypi.installed(["playwright==1.66.*"])
        self.variables |= {"PLAYWRIGHT_DOWNLOAD_HOST": self.url, "PLAYWRIGHT_SKIP_VALIDATE_HOST_REQUIREMENTS": "1"}
        self.root, self.folders = site.home / ".cache/ms-playwright", {}
        # Each browser comes with ffmpeg, which runs only to record a video.
        self.publish("ffmpeg", "ffmpeg-linux", {})
        for project, (browser, program) in BROWSERS.items():
            self.folders[project] = self.publish(browser, program, payload(project))
        self.add_secrets("mcp-chrome/Default/Cookies")

    def install(self, *arguments):
        return self.run(pypi.PYTHON, "-m", "playwright", "install", *arguments)

    def publish(self, name, program, files):
        """Returns the folder in which it will be installed."""
        folder, url = re.search(r"Install location: +(.+)\s+Download url: +(.+)", self.install("--dry-run", name)).groups()
        self.serve(url.removeprefix(self.url), as_zip(files | {program: b"#!/bin/sh\n"}))
        return Path(folder)

    def use(self, project):
        browser, program = BROWSERS[project]
        self.install(browser)
        self.run("sh", self.folders[project] / program)
        return self.downloads()

    def verify(self, project):
        self.use(project)
        self.check(project, self.folders[project])


CASES = [Playwright]
