// Sends the requests that stdin lists with Go's HTTP client, and prints the outcome of each. See record.ts.
package main

import (
	"crypto/tls"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"
)

type request struct {
	Method, URL, Body string
	Headers           http.Header
}

type outcome struct {
	Status int    `json:"status,omitempty"`
	Body   string `json:"body,omitempty"`
	Error  string `json:"error,omitempty"`
}

func send(given request) outcome {
	transport := &http.Transport{
		DisableKeepAlives: true,
		ForceAttemptHTTP2: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
	}
	req, err := http.NewRequest(given.Method, given.URL, strings.NewReader(given.Body))
	if err != nil {
		return outcome{Error: err.Error()}
	}
	req.Header = given.Headers
	response, err := (&http.Client{Transport: transport, Timeout: 3 * time.Second}).Do(req)
	if err != nil {
		return outcome{Error: err.Error()}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return outcome{Error: err.Error()}
	}
	return outcome{Status: response.StatusCode, Body: string(body)}
}

func main() {
	var requests []request
	if err := json.NewDecoder(os.Stdin).Decode(&requests); err != nil {
		log.Fatal(err)
	}
	outcomes := make([]outcome, len(requests))
	for i, each := range requests {
		outcomes[i] = send(each)
	}
	if err := json.NewEncoder(os.Stdout).Encode(outcomes); err != nil {
		log.Fatal(err)
	}
}
