// A cache server that is always full, with its clients. Its blobs are only numbers, and its disk is simulated.
//
//	full-cache leasehold BLOBS API_SOCKET CALLBACK_SOCKET
//	full-cache redis BLOBS ADDRESS
//
// Each line of the input is "SECONDS RATE DISK_BYTES". The server then takes RATE uploads and RATE reads a second for that time, and
// prints a line of JSON. It reports a disk unless DISK_BYTES is 0. An exact LRU of the same size gets the same requests.
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math"
	"math/rand"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	blobBytes = 1000
	// The Swift library gathers its reports for as long.
	ticksPerSecond = 5
	redisBatch     = 1000
	// How far back a read goes at most, in sizes of the cache.
	reach = 1.05
)

// The order of the keys says nothing about the order of the uploads.
func key(number int) string {
	mixed := uint64(number) * 0x9e3779b97f4a7c15
	return fmt.Sprintf("%016x%016x%016x%016x", mixed, ^mixed, mixed>>7, number)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

type cache interface {
	// Returns how many reads have missed, how many uploads have failed, and how many blobs there are.
	serve(reads, uploads []int, diskBytes int) (misses, failures, count int)
	reportDisk(diskBytes int)
}

// ---- A server beside Leasehold

type server struct {
	sync.Mutex
	has            []bool
	count, deleted int
	start          time.Time
	api            http.Client
}

func (s *server) ServeHTTP(answer http.ResponseWriter, request *http.Request) {
	if request.URL.Path == "/blobs" {
		s.Lock()
		has := append([]bool(nil), s.has...)
		s.Unlock()
		out := bufio.NewWriter(answer)
		for number, isThere := range has {
			if isThere {
				written := float64(s.start.Unix()) - 86400 + float64(number)/200
				fmt.Fprintf(out, `{"key":"%s","size":%d,"written":%.3f}`+"\n", key(number), blobBytes, written)
			}
		}
		out.Flush()
		return
	}
	var event struct{ Key string }
	check(json.NewDecoder(request.Body).Decode(&event))
	// Other keys come from the measurement of the interfaces.
	number, err := strconv.ParseInt(event.Key[len(event.Key)*3/4:], 16, 64)
	s.Lock()
	defer s.Unlock()
	if err == nil && event.Key == key(int(number)) && s.has[number] {
		s.has[number] = false
		s.count--
		s.deleted += blobBytes
	}
}

func (s *server) post(path string, body any) {
	text, _ := json.Marshal(body)
	answer, err := s.api.Post("http://sidecar"+path, "application/json", bytes.NewReader(text))
	check(err)
	defer answer.Body.Close()
	text, _ = io.ReadAll(answer.Body)
	if answer.StatusCode != 200 {
		log.Fatalf("%s: %s", path, text)
	}
}

func (s *server) serve(reads, uploads []int, diskBytes int) (misses, failures, count int) {
	var hits []string
	var entries []map[string]any
	s.Lock()
	for _, number := range reads {
		if s.has[number] {
			hits = append(hits, key(number))
		}
	}
	for _, number := range uploads {
		fits := diskBytes == 0 || (s.count+1)*blobBytes <= diskBytes
		s.has = append(s.has, fits)
		if fits {
			s.count++
			entries = append(entries, map[string]any{"key": key(number), "size": blobBytes})
		}
	}
	count = s.count
	s.Unlock()
	if len(hits) > 0 {
		s.post("/v1/caches/blobs/hits", hits)
	}
	if len(entries) > 0 {
		s.post("/v1/caches/blobs/entries", entries)
	}
	return len(reads) - len(hits), len(uploads) - len(entries), count
}

func (s *server) reportDisk(diskBytes int) {
	s.Lock()
	disk := map[string]any{"cache": "blobs", "free": diskBytes - s.count*blobBytes, "total": diskBytes, "deleted": s.deleted}
	s.Unlock()
	s.post("/v1/ack?name=callback-blobs", map[string]any{"op": "stat", "disk": disk})
}

func newServer(blobs int, api, socket string) *server {
	s := &server{has: make([]bool, blobs), count: blobs, start: time.Now()}
	for number := range s.has {
		s.has[number] = true
	}
	s.api.Transport = &http.Transport{Dial: func(_, _ string) (net.Conn, error) { return net.Dial("unix", api) }}
	listener, err := net.Listen("unix", socket)
	check(err)
	go http.Serve(listener, s)
	return s
}

// ---- Redis, whose values stand for the blobs

type redis struct{ *bufio.ReadWriter }

// Returns the first line of each answer.
func (r redis) ask(commands []string) (answers []string) {
	r.WriteString(strings.Join(commands, "\r\n") + "\r\n")
	check(r.Flush())
	for range commands {
		line, err := r.ReadString('\n')
		check(err)
		if length, _ := strconv.Atoi(strings.TrimSpace(line[1:])); line[0] == '$' && length >= 0 {
			r.Discard(length + 2)
		}
		answers = append(answers, strings.TrimSpace(line))
	}
	return
}

func (r redis) serve(reads, uploads []int, _ int) (misses, failures, count int) {
	var commands []string
	for _, number := range reads {
		commands = append(commands, "GET "+key(number))
	}
	for _, number := range uploads {
		commands = append(commands, "SET "+key(number)+" "+strings.Repeat("v", 32)+" EX 604800")
	}
	for _, answer := range r.ask(append(commands, "DBSIZE")) {
		switch {
		case answer == "$-1":
			misses++
		case answer[0] == '-':
			failures++
		case answer[0] == ':':
			count, _ = strconv.Atoi(answer[1:])
		}
	}
	return
}

func (redis) reportDisk(int) {}

func newRedis(blobs int, address string) redis {
	connection, err := net.Dial("tcp", address)
	check(err)
	r := redis{bufio.NewReadWriter(bufio.NewReader(connection), bufio.NewWriter(connection))}
	for first := 0; first < blobs; first += redisBatch {
		r.serve(nil, span(first, redisBatch), 0)
	}
	return r
}

// ---- The exact LRU: a ring of numbers, each shifted by one, with 0 as its head

type lru struct {
	older, newer []int32
	count        int
}

func (l *lru) has(number int) bool { return l.newer[number+1] >= 0 }

func (l *lru) unlink(node int32) {
	l.newer[l.older[node]] = l.newer[node]
	l.older[l.newer[node]] = l.older[node]
	l.newer[node] = -1
	l.count--
}

func (l *lru) use(number int) {
	node := int32(number + 1)
	if int(node) == len(l.newer) {
		l.older = append(l.older, 0)
		l.newer = append(l.newer, -1)
	}
	if l.has(number) {
		l.unlink(node)
	}
	l.older[node] = l.older[0]
	l.newer[node] = 0
	l.newer[l.older[0]] = node
	l.older[0] = node
	l.count++
}

// ---- The clients

func span(first, count int) (numbers []int) {
	for number := first; number < first+count; number++ {
		numbers = append(numbers, number)
	}
	return
}

type clients struct {
	blobs, rate, next int
	exact             lru
	earlier           []int
	random            *rand.Rand
}

// Half of the reads repeat an earlier one. The others prefer new blobs, and a few of them ask for blobs that have gone.
func (c *clients) read() int {
	if len(c.earlier) > 0 && c.random.Intn(2) == 0 {
		return c.earlier[c.random.Intn(len(c.earlier))]
	}
	number := c.next - 1 - int(reach*float64(c.blobs)*math.Pow(c.random.Float64(), 2))
	if number < 0 {
		return c.read()
	}
	c.earlier = append(c.earlier, number)
	return number
}

func (c *clients) run(target cache, seconds, diskBytes int) map[string]int {
	result := map[string]int{"uploads": 0, "failures": 0, "misses": 0, "exact_misses": 0, "most_blobs": 0}
	start := time.Now()
	for tick := 0; tick < seconds*ticksPerSecond; tick++ {
		time.Sleep(time.Until(start.Add(time.Duration(tick) * time.Second / ticksPerSecond)))
		var reads []int
		for range span(0, c.rate/ticksPerSecond) {
			number := c.read()
			reads = append(reads, number)
			if c.exact.has(number) {
				c.exact.use(number)
			} else {
				result["exact_misses"]++
			}
		}
		uploads := span(c.next, c.rate/ticksPerSecond)
		c.next += len(uploads)
		misses, failures, count := target.serve(reads, uploads, diskBytes)
		for _, number := range uploads {
			c.exact.use(number)
		}
		for c.exact.count > count {
			c.exact.unlink(c.exact.newer[0])
		}
		result["uploads"] += len(uploads)
		result["failures"] += failures
		result["misses"] += misses
		if count > result["most_blobs"] {
			result["most_blobs"] = count
		}
		if diskBytes > 0 && tick%ticksPerSecond == 0 {
			target.reportDisk(diskBytes)
		}
	}
	return result
}

func main() {
	blobs, _ := strconv.Atoi(os.Args[2])
	c := clients{blobs: blobs, next: blobs, random: rand.New(rand.NewSource(1))}
	c.exact = lru{older: []int32{0}, newer: []int32{0}}
	for number := 0; number < blobs; number++ {
		c.exact.use(number)
	}
	var target cache
	if os.Args[1] == "redis" {
		target = newRedis(blobs, os.Args[3])
	} else {
		target = newServer(blobs, os.Args[3], os.Args[4])
	}
	output := json.NewEncoder(os.Stdout)
	check(output.Encode("ready"))
	for {
		var seconds, diskBytes int
		if _, err := fmt.Scanln(&seconds, &c.rate, &diskBytes); err != nil {
			return
		}
		check(output.Encode(c.run(target, seconds, diskBytes)))
	}
}
