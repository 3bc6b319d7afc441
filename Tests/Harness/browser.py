"""Drives a headless Chromium through its DevTools protocol, over two pipes: no port, no WebSocket, no package beside Debian's
`chromium`. The browser asks no name server, so that it reaches only this machine."""

import base64
import itertools
import json
import os
import select
import shutil
import signal
import subprocess
import time

from harness import PATIENCE, STOP_SECONDS, spawn, tail, wait_until
from processes import CRASH_SIGNALS

FLAGS = [
    "--headless=new", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
    "--no-proxy-server", "--hide-scrollbars", "--disable-background-networking", "--disable-component-update", "--disable-sync",
    "--disable-default-apps", "--disable-extensions", "--disable-domain-reliability", "--metrics-recording-only",
    "--force-color-profile=srgb"]
NO_OTHER_HOSTS = "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"
READ_BYTES = 1 << 16


class Chromium:
    """One browser process. `open` gives a page of its own."""

    def __init__(self, space, local_names=()):
        """`local_names`: further host names that lead to 127.0.0.1."""
        rules = ", ".join([*(f"MAP {name} 127.0.0.1" for name in local_names), NO_OTHER_HOSTS])
        self.log = space / "chromium.log"
        self._folder = space / "chromium"
        self._numbers = itertools.count(1)
        self._answers, self._pages, self._rest = {}, {}, b""
        to_browser, self._write = os.pipe()
        self._read, from_browser = os.pipe()
        try:
            # The browser reads commands from descriptor 3 and writes answers to 4.
            self.process = spawn(
                ["bash", "-c", f'exec "$@" 3<&{to_browser} 4>&{from_browser}', "bash", "chromium", *FLAGS,
                 f"--host-resolver-rules={rules}", f"--user-data-dir={self._folder}", "about:blank"],
                self.log, pass_fds=(to_browser, from_browser))
        finally:
            os.close(to_browser)
            os.close(from_browser)

    def open(self, url, **options):
        target = self.ask("Target.createTarget", url="about:blank")["targetId"]
        session = self.ask("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        page = self._pages[session] = Page(self, session, target)
        page.prepare(**options)
        page.go(url)
        return page

    def ask(self, method, session=None, seconds=30, **parameters):
        """Sends a command and returns its result. Events that arrive in the meantime go to their pages."""
        number = next(self._numbers)
        message = {"id": number, "method": method, "params": parameters}
        if session:
            message["sessionId"] = session
        data = json.dumps(message).encode() + b"\0"
        while data:
            data = data[os.write(self._write, data):]
        end = time.monotonic() + seconds * PATIENCE
        while number not in self._answers:
            self.receive(end - time.monotonic(), method)
        answer = self._answers.pop(number)
        if "error" in answer:
            raise AssertionError(f"{method}: {answer['error']}")
        return answer["result"]

    def receive(self, seconds, awaited):
        """Reads what arrives within this time."""
        if not select.select([self._read], [], [], max(seconds, 0))[0]:
            raise AssertionError(f"the browser did not answer {awaited}; the end of its log:\n{tail(self.log)}")
        data = os.read(self._read, READ_BYTES)
        if not data:
            raise AssertionError(f"the browser ended before {awaited}; the end of its log:\n{tail(self.log)}")
        *messages, self._rest = (self._rest + data).split(b"\0")
        for message in map(json.loads, messages):
            if "id" in message:
                self._answers[message["id"]] = message
            elif message.get("sessionId") in self._pages:
                self._pages[message["sessionId"]].note(message["method"], message["params"])

    def stop(self):
        if self.process.poll() is None:
            # Closing its pipes asks the browser to end. How it does that says nothing about the page.
            self.process.expect_signals(signal.SIGPIPE, *CRASH_SIGNALS)
        for descriptor in (self._write, self._read):
            os.close(descriptor)
        try:
            self.process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        shutil.rmtree(self._folder, ignore_errors=True)


class Page:
    """A tab, with everything that it has requested and complained about."""

    def __init__(self, browser, session, target):
        self._browser, self._session, self._target = browser, session, target
        self.requests, self.complaints, self.exceptions = [], [], []
        self._loads = 0

    def ask(self, method, **parameters):
        return self._browser.ask(method, self._session, **parameters)

    def prepare(self, width=1280, height=900, dark=False, phone=False, scale=1, script=None):
        """`script` runs in each document before its own."""
        for domain in ("Page", "Runtime", "Network", "Log"):
            self.ask(f"{domain}.enable")
        self.ask("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale, mobile=phone)
        self.ask("Emulation.setTouchEmulationEnabled", enabled=phone)
        # Otherwise all pages but the last one are hidden.
        self.ask("Emulation.setFocusEmulationEnabled", enabled=True)
        self.ask("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}])
        if script:
            self.ask("Page.addScriptToEvaluateOnNewDocument", source=script)

    def note(self, method, event):
        """Keeps the events that a test asks for."""
        if method == "Network.requestWillBeSent":
            self.requests.append(event["request"]["url"])
        elif method == "Page.frameNavigated":
            self._loads += 1
        elif method == "Runtime.exceptionThrown":
            details = event["exceptionDetails"]
            self.exceptions.append(details.get("exception", {}).get("description") or details["text"])
        elif method == "Log.entryAdded" and event["entry"]["level"] in ("error", "warning"):
            self.complaints.append(f"{event['entry']['text']} {event['entry'].get('url', '')}")
        elif method == "Runtime.consoleAPICalled" and event["type"] in ("error", "warning", "assert"):
            self.complaints.append(str([argument.get("value") for argument in event["args"]]))

    def go(self, url):
        failure = self.ask("Page.navigate", url=url).get("errorText")
        if failure:
            raise AssertionError(f"{url}: {failure}")

    def follow(self, selector):
        """Clicks a link to another document, and waits for that. A question to a document that is being left would fail."""
        loads = self._loads
        self.value(f"void setTimeout(() => document.querySelector({json.dumps(selector)}).click())")
        end = time.monotonic() + 30 * PATIENCE
        while self._loads == loads:
            self._browser.receive(end - time.monotonic(), f"the document behind {selector}")

    def value(self, expression):
        """The value of a JavaScript expression, as JSON can hold it."""
        answer = self.ask("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        if "exceptionDetails" in answer:
            raise AssertionError(f"{expression}: {answer['exceptionDetails']}")
        return answer["result"].get("value")

    def wait(self, expression, what, seconds=20):
        def check():
            if self.exceptions:
                raise AssertionError(f"{what} did not happen, because the page has failed: {self.exceptions[0]}")
            return self.value(expression)

        return wait_until(
            check,
            lambda: f"{what} (the page says: {self.value('document.body.innerText')[:600]!r}, complaints: {self.complaints})",
            seconds)

    def text(self, selector="body"):
        return self.value(f"document.querySelector({json.dumps(selector)}).innerText")

    def press(self, key, code=None, text=None):
        """Presses and releases a key: `Tab`, `Enter`, `ArrowRight`."""
        key_code = {"Tab": 9, "Enter": 13, "ArrowLeft": 37, "ArrowRight": 39, "Escape": 27}.get(key, 0)
        values = {"key": key, "code": code or key, "windowsVirtualKeyCode": key_code}
        if key == "Enter":
            values["text"] = "\r"
        self.ask("Input.dispatchKeyEvent", type="keyDown", **values)
        self.ask("Input.dispatchKeyEvent", type="keyUp", **values)

    def type(self, text):
        self.ask("Input.insertText", text=text)

    def picture(self, path, whole=False):
        """Writes a PNG: the visible part, or the whole page."""
        data = self.ask("Page.captureScreenshot", format="png", captureBeyondViewport=whole)["data"]
        with open(path, "wb") as file:
            file.write(base64.b64decode(data))

    def close(self):
        self._browser.ask("Target.closeTarget", targetId=self._target)
        del self._browser._pages[self._session]
