// A service that registers with the agent on its node, using the official Consul Go client.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"
	"go.yaml.in/yaml/v4"
)

const (
	name = "orders"
	port = 8080
	key  = "config/" + name + "/data"
)

type configuration struct {
	Greeting string `yaml:"greeting"`
}

type app struct {
	consul        *api.Client
	address, id   string
	configuration atomic.Pointer[configuration] // nil until first loaded
	registered    atomic.Bool                   // stays true, so that readiness does not depend on the agent
	stopping      atomic.Bool
	registration  sync.Mutex // prevents registration during deregistration
}

func main() {
	// Reads the address and token from CONSUL_HTTP_ADDR and CONSUL_HTTP_TOKEN.
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		log.Fatal(err)
	}
	address := os.Getenv("POD_IP")
	if address == "" {
		log.Fatal("POD_IP is not set. Give the pod the label consul-alicloud/app, or the variables of kubernetes.yaml")
	}
	a := &app{consul: client, address: address, id: name + "-" + strings.ReplaceAll(address, ".", "-")}
	server := &http.Server{Addr: net.JoinHostPort(address, strconv.Itoa(port)), Handler: a.routes()}
	stopped := make(chan struct{})
	go a.watchConfiguration()
	go func() {
		defer close(stopped)
		a.waitForStop()
		// Let in-flight requests finish.
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			log.Printf("failed to finish in-flight requests: %v", err)
		}
	}()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
	<-stopped
}

// withTimeout limits a request. By default, the client waits indefinitely for an unresponsive agent.
func withTimeout(timeout time.Duration) (*api.QueryOptions, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	return (&api.QueryOptions{}).WithContext(ctx), cancel
}

func hasStatus(err error, code int) bool {
	status, ok := errors.AsType[api.StatusError](err)
	return ok && status.Code == code
}

func (a *app) sendHeartbeats() {
	for ; ; time.Sleep(3 * time.Second) {
		err := a.sendHeartbeat()
		switch {
		case err == nil:
			a.registered.Store(true)
		case hasStatus(err, http.StatusForbidden):
			log.Printf("failed to register or send a heartbeat: %v. "+
				"Check that the token is current and that consul:apps lists %s in its services", err, name)
		default:
			log.Printf("failed to register or send a heartbeat: %v", err)
		}
	}
}

func (a *app) sendHeartbeat() error {
	a.registration.Lock()
	defer a.registration.Unlock()
	if a.stopping.Load() {
		return nil
	}

	options, cancel := withTimeout(10 * time.Second)
	defer cancel()
	err := a.consul.Agent().UpdateTTLOpts("service:"+a.id, "", api.HealthPassing, options)
	if !hasStatus(err, http.StatusNotFound) {
		return err
	}

	// The check is not registered: either the instance is new or the agent has lost its data.
	err = a.consul.Agent().ServiceRegisterOpts(&api.AgentServiceRegistration{
		ID: a.id, Name: name, Address: a.address, Port: port,
		Check: &api.AgentServiceCheck{TTL: "30s", Status: api.HealthPassing, DeregisterCriticalServiceAfter: "10m"},
	}, api.ServiceRegisterOpts{}.WithContext(options.Context()))
	if err == nil {
		log.Printf("registered %s", a.id)
	}
	return err
}

func (a *app) watchConfiguration() {
	for index := uint64(0); ; {
		// Blocks until the key changes, for up to a minute.
		options, cancel := withTimeout(75 * time.Second)
		options.WaitIndex, options.WaitTime = index, time.Minute
		pair, meta, err := a.consul.KV().Get(key, options)
		cancel()

		if err != nil {
			log.Printf("failed to read %s: %v", key, err)
			index = 0
			time.Sleep(time.Second)
		} else if meta.LastIndex != index {
			index = meta.LastIndex
			if err := a.applyConfiguration(pair); err != nil {
				log.Printf("ignoring %s: %v", key, err)
			}
		}
	}
}

func (a *app) applyConfiguration(pair *api.KVPair) error {
	if pair == nil {
		return errors.New("the key does not exist")
	}
	// A value that is empty or only a comment is valid, and sets nothing.
	parsed := &configuration{}
	if err := yaml.Unmarshal(pair.Value, parsed); err != nil {
		return err
	}
	if previous := a.configuration.Swap(parsed); previous == nil {
		go a.sendHeartbeats()
	}
	return nil
}

// deregister retries for 10 s, because the agent may be restarting.
func (a *app) deregister() {
	a.registration.Lock()
	defer a.registration.Unlock()
	options, cancel := withTimeout(10 * time.Second)
	defer cancel()

	for ; options.Context().Err() == nil; time.Sleep(500 * time.Millisecond) {
		err := a.consul.Agent().ServiceDeregisterOpts(a.id, options)
		if err == nil || hasStatus(err, http.StatusNotFound) {
			log.Printf("deregistered %s", a.id)
			return
		}
		log.Printf("failed to deregister: %v", err)
	}
}

// waitForStop returns once the process has been told to stop and has deregistered.
func (a *app) waitForStop() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)
	<-signals
	a.stopping.Store(true)
	a.deregister()

	// The preStop sleep drains a pod. Without one, set DRAIN_SECONDS=6, because DNS is cached for 5 s.
	if drain, err := time.ParseDuration(os.Getenv("DRAIN_SECONDS") + "s"); err == nil {
		time.Sleep(drain)
	}
}

var serviceName = regexp.MustCompile(`^[\w.-]+$`)

func (a *app) routes() http.Handler {
	routes := http.NewServeMux()
	routes.HandleFunc("GET /health/live", func(w http.ResponseWriter, _ *http.Request) { respond(w, 200, a.id) })
	routes.HandleFunc("GET /health/ready", func(w http.ResponseWriter, _ *http.Request) {
		if a.stopping.Load() || !a.registered.Load() {
			respond(w, 503, a.id)
			return
		}
		respond(w, 200, a.id)
	})
	routes.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		greeting := ""
		if current := a.configuration.Load(); current != nil {
			greeting = current.Greeting
		}
		respond(w, 200, map[string]string{"name": name, "greeting": greeting})
	})
	routes.HandleFunc("GET /find/{service}", func(w http.ResponseWriter, r *http.Request) {
		service := r.PathValue("service")
		if !serviceName.MatchString(service) {
			http.NotFound(w, r)
			return
		}
		found, err := a.find(service)
		if err != nil {
			respond(w, 503, err.Error())
			return
		}
		respond(w, 200, found)
	})
	return routes
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(body); err != nil {
		log.Print(err)
	}
}
