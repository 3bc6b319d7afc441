// A small HTTP cache for ccache. It reports each use to Leasehold, and deletes a blob when Leasehold calls.
//
//	go run Examples/callback-server.go --root FOLDER --callback SOCKET
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"
)

const (
	suffix       = ".cached-blob"
	draftSuffix  = ".cached-draft"
	maxNameBytes = 255
	batchSize    = 1000
	roundPause   = 50 * time.Millisecond
	// A call that Leasehold has decided just before a report may arrive just after it.
	lateCall = time.Second
)

var (
	root     = flag.String("root", "", "the folder for the blobs")
	callback = flag.String("callback", "", "the socket that the cache has as its callback")
	cache    = flag.String("cache", "blobs", "the cache's name in Leasehold")
	sidecar  = flag.String("sidecar", "/run/leasehold/api.sock", "the socket of Leasehold's API")
	host     = flag.String("host", "127.0.0.1", "the address for clients")
	port     = flag.Int("port", 8090, "the port for clients")
)

// A key is data: it may be ../x.
func fileOf(key string) string { return filepath.Join(*root, url.PathEscape(key)+suffix) }

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG)
}

// ---- Reports

type use struct {
	key      string
	isUpload bool
}

// Size is nil for a read.
type report struct {
	Key  string `json:"key"`
	Size *int64 `json:"size,omitempty"`
	at   time.Time
}

var (
	// It keeps the reports, the last step of an upload and a deletion apart.
	lock   sync.Mutex
	unsent = map[use]report{}
	// For each use, the number of rounds with its report that are under way or just delivered.
	recent = map[use]int{}
)

var api = http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
	Dial: func(_, _ string) (net.Conn, error) { return net.Dial("unix", *sidecar) },
}}

// Whether Leasehold may have decided without knowing of this use. The caller holds the lock.
func isUnknown(one use) bool {
	_, isUnsent := unsent[one]
	return isUnsent || recent[one] > 0
}

func isDelivered(batch []report) bool {
	body, _ := json.Marshal(batch)
	answer, err := api.Post("http://sidecar/v1/caches/"+*cache+"/hits", "application/json", bytes.NewReader(body))
	if err != nil {
		log.Print(err)
		return false
	}
	defer answer.Body.Close()
	if text, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusOK {
		log.Printf("%s", text)
	}
	return answer.StatusCode != http.StatusServiceUnavailable
}

func sendRound() {
	lock.Lock()
	round := unsent
	unsent = map[use]report{}
	var reports []report
	for one, text := range round {
		recent[one]++
		reports = append(reports, text)
	}
	lock.Unlock()
	// The latest use is reported last.
	sort.Slice(reports, func(one, other int) bool { return reports[one].at.Before(reports[other].at) })
	for start := 0; start < len(reports); start += batchSize {
		batch := reports[start:]
		if len(batch) > batchSize {
			batch = batch[:batchSize]
		}
		for !isDelivered(batch) {
			time.Sleep(time.Second)
		}
	}
	time.AfterFunc(lateCall, func() { release(round) })
}

func release(round map[use]report) {
	lock.Lock()
	defer lock.Unlock()
	for one := range round {
		if recent[one]--; recent[one] == 0 {
			delete(recent, one)
		}
	}
}

// ---- Leasehold's calls

type blob struct {
	Key     string    `json:"key"`
	Size    int64     `json:"size"`
	Written time.Time `json:"written"`
}

func evict(answer http.ResponseWriter, request *http.Request) error {
	var event struct{ Key, Why string }
	if err := json.NewDecoder(request.Body).Decode(&event); err != nil {
		return err
	}
	isRequested := event.Why == "deleted" || event.Why == "cascade"
	lock.Lock()
	defer lock.Unlock()
	if isUnknown(use{event.Key, true}) || (!isRequested && isUnknown(use{event.Key, false})) {
		answer.WriteHeader(http.StatusConflict)
		return nil
	}
	var size int64
	if facts, err := os.Lstat(fileOf(event.Key)); err == nil {
		size = facts.Size()
	}
	if err := os.Remove(fileOf(event.Key)); err != nil && !isAbsent(err) {
		return err
	}
	answer.Header().Set("Leasehold-Deleted", fmt.Sprint(size))
	return nil
}

func list(answer http.ResponseWriter, _ *http.Request) error {
	files, err := os.ReadDir(*root)
	if err != nil {
		return err
	}
	blobs := []blob{}
	for _, file := range files {
		key, err := url.PathUnescape(strings.TrimSuffix(file.Name(), suffix))
		if err != nil || !strings.HasSuffix(file.Name(), suffix) {
			continue
		}
		if facts, err := file.Info(); err == nil {
			blobs = append(blobs, blob{key, facts.Size(), facts.ModTime()})
		} else if !isAbsent(err) {
			return err
		}
	}
	return json.NewEncoder(answer).Encode(blobs)
}

// ---- The clients' requests

func serveBlob(answer http.ResponseWriter, request *http.Request) error {
	key := request.URL.Path[1:]
	if request.Method == http.MethodPut {
		return store(key, answer, request.Body)
	}
	if request.Method != http.MethodGet && request.Method != http.MethodHead {
		answer.WriteHeader(http.StatusMethodNotAllowed)
		return nil
	}
	file, err := os.Open(fileOf(key))
	if isAbsent(err) {
		answer.WriteHeader(http.StatusNotFound)
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	lock.Lock()
	unsent[use{key, false}] = report{key, nil, time.Now()}
	lock.Unlock()
	http.ServeContent(answer, request, "", time.Time{}, file)
	return nil
}

func store(key string, answer http.ResponseWriter, content io.Reader) error {
	// JSON cannot carry other keys, so Leasehold could never ask for their deletion.
	if key == "" || !utf8.ValidString(key) || len(filepath.Base(fileOf(key))) > maxNameBytes {
		http.Error(answer, "the key is empty, too long or not UTF-8", http.StatusBadRequest)
		return nil
	}
	draft, err := os.CreateTemp(*root, "*"+draftSuffix)
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name())
	defer draft.Close()
	if err := syscall.Flock(int(draft.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	size, err := io.Copy(draft, content)
	if err != nil {
		return err
	}
	if err := draft.Sync(); err != nil {
		return err
	}
	lock.Lock()
	defer lock.Unlock()
	if err := os.Rename(draft.Name(), fileOf(key)); err != nil {
		return err
	}
	unsent[use{key, true}] = report{key, &size, time.Now()}
	answer.WriteHeader(http.StatusCreated)
	return nil
}

// A replica that is still writing holds the lock of its draft.
func removeDeadDrafts() {
	files, err := os.ReadDir(*root)
	check(err)
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), draftSuffix) {
			continue
		}
		if draft, err := os.Open(filepath.Join(*root, file.Name())); err == nil {
			if syscall.Flock(int(draft.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == nil {
				os.Remove(draft.Name())
			}
			draft.Close()
		}
	}
}

// ---- The start

type handler func(http.ResponseWriter, *http.Request) error

// `leasehold doctor` shows the text of a failed call.
func (handle handler) ServeHTTP(answer http.ResponseWriter, request *http.Request) {
	if err := handle(answer, request); err != nil {
		http.Error(answer, err.Error(), http.StatusInternalServerError)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	flag.Parse()
	if *root == "" || *callback == "" {
		log.Fatal("give --root and --callback")
	}
	check(os.MkdirAll(*root, 0o777))
	clients, err := net.Listen("tcp", net.JoinHostPort(*host, fmt.Sprint(*port)))
	check(err)
	if _, err := net.Dial("unix", *callback); err == nil {
		log.Fatalf("another server listens on %s: stop that one, or give this one its own sidecar and socket", *callback)
	}
	removeDeadDrafts()
	os.Remove(*callback)
	socket, err := net.Listen("unix", *callback)
	check(err)
	check(os.Chmod(*callback, 0o660))
	// Only the socket has these routes: anybody who reaches them can delete blobs.
	calls := http.NewServeMux()
	calls.Handle("/evict", handler(evict))
	calls.Handle("/blobs", handler(list))
	go func() { check(http.Serve(socket, calls)) }()
	go func() { check(http.Serve(clients, handler(serveBlob))) }()
	fmt.Printf("serving http://%s\n", clients.Addr())
	for {
		sendRound()
		time.Sleep(roundPause)
	}
}
