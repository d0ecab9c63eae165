// The backend of the attack test: service <certificate> <key> <TLS port> <plain port>.
// It offers HTTP/2 over TLS, and counts what reaches it, as proof that the attack took place.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"
)

var (
	lock  sync.Mutex
	tally = map[string]int{}
	// The open downloads by id. Each takes a channel, on which it reports its length and ends.
	downloads sync.Map
	piece     = make([]byte, 128<<10)
)

func count(what string, n int) {
	lock.Lock()
	defer lock.Unlock()
	tally[what] += n
}

// counted is a writer that counts its bytes under its own name.
type counted string

func (what counted) Write(bytes []byte) (int, error) {
	count(string(what), len(bytes))
	return len(bytes), nil
}

func send(w http.ResponseWriter, bytes []byte) bool {
	_, err := w.Write(bytes)
	w.(http.Flusher).Flush()
	return err == nil
}

var routes = map[string]http.HandlerFunc{
	// The length of the request's body.
	"/": func(w http.ResponseWriter, r *http.Request) {
		length, _ := io.Copy(io.Discard, r.Body)
		w.Header().Set("X-Protocol", r.Proto)
		fmt.Fprint(w, length)
	},
	"/sink": func(w http.ResponseWriter, r *http.Request) {
		count("uploads", 1)
		io.Copy(counted("uploaded bytes"), r.Body)
	},
	// Over HTTP/1.1, Go does not notice that the client of an unread body has left.
	"/unread": func(w http.ResponseWriter, r *http.Request) {
		count("unread uploads", 1)
		select {
		case <-r.Context().Done():
		case <-time.After(time.Minute):
		}
	},
	// So many pieces of a size, each in a write of its own. The pause behind the head lets
	// responses that were asked for together begin together.
	"/pieces": func(w http.ResponseWriter, r *http.Request) {
		// A dozen of these would fill the machine, and the table would measure Go's scheduler.
		runtime.LockOSThread()
		syscall.Setpriority(syscall.PRIO_PROCESS, 0, 10)
		size, _ := strconv.Atoi(r.URL.Query().Get("size"))
		left, _ := strconv.Atoi(r.URL.Query().Get("count"))
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		send(w, nil)
		time.Sleep(200 * time.Millisecond)
		for left > 0 && send(w, piece[:size]) {
			left--
		}
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	},
	"/download": func(w http.ResponseWriter, r *http.Request) {
		end := make(chan chan int, 1)
		downloads.Store(r.URL.RawQuery, end)
		defer downloads.Delete(r.URL.RawQuery)
		for length := len(piece); send(w, piece); length += len(piece) {
			select {
			case report := <-end:
				report <- length
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	},
	// Ends a download, and responds with its length; with -1 if it is broken or stuck.
	"/end": func(w http.ResponseWriter, r *http.Request) {
		length, report := -1, make(chan int, 1)
		if end, ok := downloads.Load(r.URL.RawQuery); ok {
			end.(chan chan int) <- report
			select {
			case length = <-report:
			case <-time.After(30 * time.Second):
			}
		}
		fmt.Fprint(w, length)
	},
	// The counts since the last call.
	"/tally": func(w http.ResponseWriter, r *http.Request) {
		lock.Lock()
		defer lock.Unlock()
		json.NewEncoder(w).Encode(tally)
		tally = map[string]int{}
	},
}

func main() {
	// Handlers that never wait must leave threads for the others.
	runtime.GOMAXPROCS(32)
	for path, route := range routes {
		http.HandleFunc(path, route)
	}
	go func() { log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[4], nil)) }()
	log.Fatal(http.ListenAndServeTLS("127.0.0.1:"+os.Args[3], os.Args[1], os.Args[2], nil))
}
