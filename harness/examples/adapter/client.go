// The client program: reads requests of the harness from stdin, and writes replies to stdout.
//
// Each is a line of JSON; see docs/reference/description.md. The type of a reply is "ok" if the operation took
// effect, "fail" if it had none and never will, and "info" if that is unknown.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"os"
)

type request struct {
	Op       string          `json:"op"`
	Address  string          `json:"address"`
	Function string          `json:"f"`
	Key      json.RawMessage `json:"key"`
	Value    json.RawMessage `json:"value"`
}

type reply struct {
	Type  string          `json:"type"`
	Value json.RawMessage `json:"value"`
	Error string          `json:"error,omitempty"`
	Leads bool            `json:"leads,omitempty"`
}

var replyTypes = map[string]string{"ok": "ok", "refused": "fail", "unknown": "info"}

// node is the connection to one node. Replace it by the client library of your system.
type node struct {
	address    string
	connection net.Conn
	answers    *json.Decoder
}

// call sends a command once, because a repeated write could take effect twice.
func (n *node) call(command map[string]any) reply {
	if n.connection == nil {
		connection, err := net.Dial("tcp", n.address)
		if err != nil {
			return reply{Type: "fail", Error: err.Error()}
		}
		n.connection, n.answers = connection, json.NewDecoder(connection)
	}
	var answer struct {
		Result string
		Value  json.RawMessage
		Reason string
	}
	err := json.NewEncoder(n.connection).Encode(command)
	if err == nil {
		err = n.answers.Decode(&answer)
	}
	if err != nil {
		n.connection.Close()
		n.connection = nil
		return reply{Type: "info", Error: "the connection was lost"}
	}
	return reply{Type: replyTypes[answer.Result], Value: answer.Value, Error: answer.Reason}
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

func main() {
	requests := json.NewDecoder(os.Stdin)
	replies := json.NewEncoder(os.Stdout)
	var target node
	for {
		var next request
		if err := requests.Decode(&next); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		var result reply
		switch next.Op {
		case "open":
			target = node{address: next.Address}
			result = reply{Type: "ok"}
		case "status":
			result = target.call(map[string]any{"command": "role"})
			result.Leads = string(result.Value) == `"primary"`
		default:
			result = invoke(&target, next.Function, next.Key, next.Value)
		}
		if err := replies.Encode(result); err != nil {
			log.Fatal(err)
		}
	}
}
