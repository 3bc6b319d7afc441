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
	"strings"
	"syscall"
	"time"
)

const (
	suffix     = ".cached-blob"
	maxReports = 1000000
	batchSize  = 1000
)

var (
	root     = flag.String("root", "", "the folder for the blobs")
	callback = flag.String("callback", "", "the socket that the cache blobs has as its callback")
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

// Size is nil for a read.
type use struct {
	Key  string `json:"key"`
	Size *int64 `json:"size,omitempty"`
}

var reports = make(chan use, maxReports)

var api = http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
	Dial: func(_, _ string) (net.Conn, error) { return net.Dial("unix", *sidecar) },
}}

func report(key string, size *int64) {
	select {
	case reports <- use{key, size}:
	default:
		log.Printf("too many reports wait; that of %q is lost", key)
	}
}

func isDelivered(batch []use) bool {
	body, _ := json.Marshal(batch)
	answer, err := api.Post("http://sidecar/v1/caches/blobs/hits", "application/json", bytes.NewReader(body))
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

func sendReports() {
	for first := range reports {
		batch := []use{first}
		for len(batch) < batchSize && len(reports) > 0 {
			batch = append(batch, <-reports)
		}
		for !isDelivered(batch) {
			time.Sleep(time.Second)
		}
	}
}

// ---- Leasehold's calls

type blob struct {
	Key     string    `json:"key"`
	Size    int64     `json:"size"`
	Written time.Time `json:"written"`
}

func evict(_ http.ResponseWriter, request *http.Request) error {
	var event struct{ Key string }
	if err := json.NewDecoder(request.Body).Decode(&event); err != nil {
		return err
	}
	if err := os.Remove(fileOf(event.Key)); !isAbsent(err) {
		return err
	}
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
	report(key, nil)
	http.ServeContent(answer, request, "", time.Time{}, file)
	return nil
}

func store(key string, answer http.ResponseWriter, content io.Reader) error {
	draft, err := os.CreateTemp(*root, "*.draft")
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name())
	defer draft.Close()
	size, err := io.Copy(draft, content)
	if err != nil {
		return err
	}
	if err := os.Rename(draft.Name(), fileOf(key)); err != nil {
		return err
	}
	report(key, &size)
	answer.WriteHeader(http.StatusCreated)
	return nil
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
	os.Remove(*callback)
	socket, err := net.Listen("unix", *callback)
	check(err)
	check(os.Chmod(*callback, 0o660))
	// Only the socket has these routes: anybody who reaches them can delete blobs.
	calls := http.NewServeMux()
	calls.Handle("/evict", handler(evict))
	calls.Handle("/blobs", handler(list))
	go func() { check(http.Serve(socket, calls)) }()
	go sendReports()
	fmt.Printf("serving http://%s\n", clients.Addr())
	check(http.Serve(clients, handler(serveBlob)))
}
