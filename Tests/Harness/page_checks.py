"""What the tests of the sidecar's page share: `leasehold open`, and expressions that find faults of the layout."""

import contextlib
import json
import re

from harness import leasehold, spawn, tail, wait_until

OVERFLOW = "document.documentElement.scrollWidth - document.documentElement.clientWidth"
# Texts whose contrast with their background is below that of WCAG AA.
CONTRAST = """(() => {
  const rgb = (text) => text.match(/[\\d.]+/g).map(Number);
  const light = (color) => color.slice(0, 3).map((one) => one / 255)
    .map((one) => (one <= 0.03928 ? one / 12.92 : ((one + 0.055) / 1.055) ** 2.4))
    .reduce((sum, one, place) => sum + one * [0.2126, 0.7152, 0.0722][place], 0);
  const behind = (node) => {
    const color = rgb(getComputedStyle(node).backgroundColor);
    return color[3] === 0 && node.parentElement ? behind(node.parentElement) : color;
  };
  const weak = [];
  for (const node of document.body.querySelectorAll('*')) {
    const hasText = Array.from(node.childNodes).some((child) => child.nodeType === 3 && child.data.trim());
    if (!hasText || !node.checkVisibility({ visibilityProperty: true })) continue;
    const style = getComputedStyle(node);
    const [one, other] = [light(rgb(node.closest('svg') ? style.fill : style.color)), light(behind(node))].sort((a, b) => b - a);
    if ((one + 0.05) / (other + 0.05) < 4.5) weak.push(`${node.textContent.slice(0, 40)}: ${(one + 0.05) / (other + 0.05)}`);
  }
  return weak;
})()"""
# Texts that leave the window or their cell, that their box cuts, or that lie on another text of their chart.
CUT_OFF = """(() => {
  const width = document.documentElement.clientWidth;
  const touch = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom - 2 && b.top < a.bottom - 2;
  return Array.from(document.body.querySelectorAll('header *, #line *, nav *, main *')).filter((node) => {
    if (!node.checkVisibility() || node.closest('.unseen, .stack thead, select') || node.matches('input')) return false;
    const box = node.getBoundingClientRect();
    if (box.width > 0 && (box.left < 0 || box.right > width + 1)) return true;
    if (node.matches('svg text')) {
      const others = Array.from(node.parentNode.querySelectorAll('text'));
      return others.some((one) => one !== node && touch(box, one.getBoundingClientRect()));
    }
    if (!node.matches('td, th') && getComputedStyle(node).overflow === 'visible') return false;
    return node.scrollWidth > node.clientWidth + 1 || node.scrollHeight > node.clientHeight + 1;
  }).map((node) => node.textContent.slice(0, 60));
})()"""


def texts(page, selector):
    """The texts of all such elements, with plain spaces."""
    found = page.value(f"Array.from(document.querySelectorAll({json.dumps(selector)}), (found) => found.textContent)")
    return [text.replace("\u00a0", " ") for text in found]


def turn(page, fragment, view=None):
    """Goes to `CACHE/VIEW`, and waits until the view is there."""
    page.value(f"delete document.body.dataset.shown; location.hash = {json.dumps(f'#/{fragment}')};"
               "dispatchEvent(new Event('hashchange'))")
    page.wait(f"document.body.dataset.shown === '{view or fragment.split('/')[1]}'", f"the view {fragment}")


class Opened(contextlib.AbstractContextManager):
    """`leasehold open`, which serves the page of a Unix socket on the loopback."""

    def __init__(self, space, node):
        self.log = space / "open.log"
        self.process = spawn([leasehold(), "open", "--api", f"unix:{node.api_path}"], self.log)
        self.address = wait_until(self._printed, "the address of leasehold open", log=self.log)

    def _printed(self):
        if self.process.poll() is not None:
            raise AssertionError(f"leasehold open ended with {self.process.returncode}:\n{tail(self.log)}")
        return re.search(r"^http://127\.0\.0\.1:\d+/#token=\w+$", self.log.read_text(), re.MULTILINE)

    @property
    def url(self):
        return self.address[0]

    def stop(self):
        self.process.terminate()
        return self.process.wait(10)

    def __exit__(self, *_):
        self.stop()
