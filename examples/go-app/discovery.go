package main

import (
	"cmp"
	"log"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"
)

type instance struct {
	Address string `json:"address"`
	Port    int    `json:"port"`
}

// query is a request to Consul that concurrent lookups share. Read its result only after done is closed.
type query struct {
	done      chan struct{}
	deadline  time.Time // after this, lookups use the last known instances
	instances []instance
	err       error
}

// discovery looks up services, and keeps working while the agent or the servers are unavailable.
type discovery struct {
	consul    *api.Client
	mutex     sync.Mutex
	lastKnown map[string][]instance // omits names without instances, so the catalog bounds its size
	queries   map[string]*query     // in progress
}

func newDiscovery(consul *api.Client) *discovery {
	return &discovery{consul: consul, lastKnown: map[string][]instance{}, queries: map[string]*query{}}
}

// find returns the healthy instances, or the last known ones if the query fails or takes longer than 500 ms.
func (d *discovery) find(service string) ([]instance, error) {
	d.mutex.Lock()
	q := d.queries[service]
	if q == nil {
		q = &query{done: make(chan struct{}), deadline: time.Now().Add(500 * time.Millisecond)}
		d.queries[service] = q
		go d.run(service, q)
	}
	d.mutex.Unlock()

	select {
	case <-q.done:
	case <-time.After(time.Until(q.deadline)):
	}

	d.mutex.Lock()
	instances, known := d.lastKnown[service]
	d.mutex.Unlock()
	if known {
		return instances, nil
	}
	<-q.done
	return q.instances, q.err
}

func (d *discovery) run(service string, q *query) {
	defer close(q.done)
	options, cancel := withTimeout(10 * time.Second)
	defer cancel()

	entries, _, err := d.consul.Health().Service(service, "", true, options)
	q.instances, q.err = []instance{}, err
	for _, entry := range entries {
		q.instances = append(q.instances, instance{cmp.Or(entry.Service.Address, entry.Node.Address), entry.Service.Port})
	}

	d.mutex.Lock()
	defer d.mutex.Unlock()
	delete(d.queries, service)
	switch {
	case err != nil:
		log.Printf("failed to look up %s: %v", service, err)
	case len(q.instances) > 0:
		d.lastKnown[service] = q.instances
	default:
		delete(d.lastKnown, service)
	}
}
