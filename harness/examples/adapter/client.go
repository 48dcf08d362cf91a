// The client program: reads requests of the harness from stdin, and writes replies to stdout.
//
// Each is a line of JSON; see docs/reference/adapter-file.md. The type of a reply is "ok" if the operation took
// effect, "fail" if it had none and never will, and "info" if that is unknown.
// One process serves many clients at once, each with its own goroutine and connection.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"time"
)

type request struct {
	Op       string          `json:"op"`
	ID       uint64          `json:"id"`
	Client   uint64          `json:"client"`
	Timeout  int64           `json:"timeout_ms"`
	Address  string          `json:"address"`
	Function string          `json:"f"`
	Key      json.RawMessage `json:"key"`
	Value    json.RawMessage `json:"value"`
}

type reply struct {
	ID     uint64          `json:"id,omitempty"`
	Type   string          `json:"type"`
	Value  json.RawMessage `json:"value"`
	Error  string          `json:"error,omitempty"`
	Served bool            `json:"served,omitempty"`
	Leads  bool            `json:"leads,omitempty"`
}

var replyTypes = map[string]string{"ok": "ok", "refused": "fail", "unknown": "info"}

// node is the connection to one node. Replace it by the client library of your system.
type node struct {
	address    string
	deadline   time.Time
	connection net.Conn
	answers    *json.Decoder
}

// call sends a command once, because a repeated write could take effect twice.
func (n *node) call(command map[string]any) reply {
	if n.connection == nil {
		connection, err := (&net.Dialer{Deadline: n.deadline}).Dial("tcp", n.address)
		if err != nil {
			return reply{Type: "fail", Error: err.Error()}
		}
		n.connection, n.answers = connection, json.NewDecoder(connection)
	}
	var answer struct {
		Result   string
		Value    json.RawMessage
		Reason   string
		Conflict bool
	}
	n.connection.SetDeadline(n.deadline)
	err := json.NewEncoder(n.connection).Encode(command)
	if err == nil {
		err = n.answers.Decode(&answer)
	}
	if err != nil {
		// A late answer on this connection must not be taken for the next answer.
		n.close()
		return reply{Type: "info", Error: "no answer"}
	}
	// Served marks a correct "no", such as a failed cas or a transaction conflict.
	return reply{Type: replyTypes[answer.Result], Value: answer.Value, Error: answer.Reason, Served: answer.Conflict}
}

func (n *node) close() {
	if n.connection != nil {
		n.connection.Close()
		n.connection = nil
	}
}

// invoke carries out an operation. The value of a reply is the result, or else the argument.
func invoke(n *node, function string, key, value json.RawMessage) reply {
	switch function {
	case "read":
		result := n.call(map[string]any{"command": "get", "key": key})
		if result.Type == "info" {
			// A read has no effect, so it can always fail.
			result.Type = "fail"
		}
		return result
	case "write":
		return n.call(map[string]any{"command": "set", "key": key, "value": value})
	case "cas":
		var pair [2]json.RawMessage
		if err := json.Unmarshal(value, &pair); err != nil {
			return reply{Type: "fail", Error: err.Error()}
		}
		result := n.call(map[string]any{"command": "cas", "key": key, "expected": pair[0], "value": pair[1]})
		result.Value = value
		return result
	}
	return reply{Type: "fail", Error: "unknown function " + function}
}

var output sync.Mutex

func send(result reply) {
	output.Lock()
	defer output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		log.Fatal(err)
	}
}

// startClient starts a goroutine that answers requests in order, until the channel is closed.
func startClient(address string) chan<- request {
	requests := make(chan request, 1)
	go func() {
		n := &node{address: address}
		defer n.close()
		for next := range requests {
			if next.Timeout > 0 {
				n.deadline = time.Now().Add(time.Duration(next.Timeout) * time.Millisecond)
			}
			var result reply
			if next.Op == "status" {
				result = n.call(map[string]any{"command": "role"})
				result.Leads = string(result.Value) == `"primary"`
			} else {
				result = invoke(n, next.Function, next.Key, next.Value)
			}
			result.ID = next.ID
			send(result)
		}
	}()
	return requests
}

func main() {
	requests := json.NewDecoder(os.Stdin)
	clients := map[uint64]chan<- request{}
	var address string
	for {
		var next request
		if err := requests.Decode(&next); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		switch next.Op {
		case "open":
			address = next.Address
			send(reply{Type: "ok"})
		case "status":
			// A client of its own, so that the request never waits behind one that hangs.
			client := startClient(address)
			client <- next
			close(client)
		case "close":
			if client, ok := clients[next.Client]; ok {
				close(client)
				delete(clients, next.Client)
			}
		default:
			if clients[next.Client] == nil {
				clients[next.Client] = startClient(address)
			}
			clients[next.Client] <- next
		}
	}
}
