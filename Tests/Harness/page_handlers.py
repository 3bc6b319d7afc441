"""The handlers of docs/cache-server.md as programs. Each keeps its blobs in files, and reports a hit for each argument."""

import sys

from harness import run
from task_pages import fenced, filled

STORES = {
    "python": """
import sys, urllib.parse

class store:
    def delete(key):
        pathlib.Path("ROOT", urllib.parse.quote(key, safe="") + ".cached-blob").unlink(missing_ok=True)

    def list():
        for file in (file for file in pathlib.Path("ROOT").iterdir() if file.suffix == ".cached-blob"):
            with contextlib.suppress(FileNotFoundError):
                yield {"key": urllib.parse.unquote(file.stem), "size": file.stat().st_size}

for key in sys.argv[1:]:
    report_hit(key)
listen()
""",
    "js": """
const store = {
  delete: (key) => fs.promises.rm(`ROOT/${encodeURIComponent(key)}.cached-blob`, { force: true }),
  list: () => fs.readdirSync("ROOT").map((name) => (
    { key: decodeURIComponent(name.replace(".cached-blob", "")), size: fs.statSync(`ROOT/${name}`).size })),
};
process.argv.slice(2).forEach(reportHit);
listen();
""",
    # For benchmarks, DELAY makes each deletion slower, and LISTED adds blobs that have no files.
    "go": """
type Blob struct {
    Key  string `json:"key"`
    Size int64  `json:"size"`
}

type Store struct{}

var store Store
var delay, _ = time.ParseDuration(os.Getenv("DELAY"))
var listed, _ = strconv.Atoi(os.Getenv("LISTED"))

func (Store) Delete(key string) error {
    time.Sleep(delay)
    if err := os.Remove("ROOT/" + url.PathEscape(key) + ".cached-blob"); !os.IsNotExist(err) {
        return err
    }
    return nil
}

func (Store) List() (blobs []Blob) {
    files, _ := os.ReadDir("ROOT")
    for _, file := range files {
        key, _ := url.PathUnescape(strings.TrimSuffix(file.Name(), ".cached-blob"))
        if facts, err := file.Info(); err == nil {
            blobs = append(blobs, Blob{key, facts.Size()})
        }
    }
    for number := 0; number < listed; number++ {
        blobs = append(blobs, Blob{fmt.Sprintf("%040x", number), 4096})
    }
    return
}

func main() {
    for _, key := range os.Args[1:] {
        if err := reportHit(key); err != nil {
            log.Fatal(err)
        }
    }
    log.Fatal(listen())
}
"""}
GO_HEAD = 'package main\nimport ("net/url"; "strconv"; "strings")\n'


def printed(language):
    """The handler, and the block with the rest."""
    return fenced("docs/cache-server.md", "Write the handler", language)


def built_with_go(program, source):
    file = program.with_suffix(".go")
    file.write_text(source)
    done = run("go", "build", "-o", program, file, timeout=180, environment={"GOCACHE": str(program.parent / "go-cache")})
    assert done.returncode == 0, done.stderr
    return program


def command(language, root, socket, api):
    handler, rest = printed(language)
    places = {"/run/my-cache/callback.sock": socket, "/run/leasehold/api.sock": api, "ROOT": root}
    source = filled(rest + handler + STORES[language], places)
    file = root.with_name(f"{root.name}-handler")
    if language == "go":
        return [built_with_go(file, GO_HEAD + source)]
    file.write_text(source)
    return [sys.executable if language == "python" else "node", file]
