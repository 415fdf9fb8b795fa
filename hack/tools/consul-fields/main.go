// Prints the fields of what lib/contents/ writes into Consul, by their types, as HashiCorp's own client of the API has them.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
)

var kinds = []string{
	api.APIGateway, api.ExportedServices, api.FileSystemCertificate, api.HTTPRoute, api.IngressGateway,
	api.InlineCertificate, api.JWTProvider, api.MeshConfig, api.ProxyDefaults, api.RateLimit, api.RateLimitIPConfig,
	api.SamenessGroup, api.ServiceDefaults, api.ServiceIntentions, api.ServiceResolver, api.ServiceRouter,
	api.ServiceSplitter, api.TCPRoute, api.TerminatingGateway,
}

// Field names and the types of their values: flag, number, text, duration, any, the name of another type,
// [T] for a list and {T} for a map whose keys are the user's own.
type fields map[string]string

var types = map[string]fields{}

func describe(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return describe(t.Elem())
	case reflect.Struct:
		if t == reflect.TypeFor[time.Time]() {
			return "text"
		}
		return object(t)
	case reflect.Slice:
		return "[" + describe(t.Elem()) + "]"
	case reflect.Map:
		return "{" + describe(t.Elem()) + "}"
	case reflect.Interface:
		return "any"
	case reflect.Bool:
		return "flag"
	case reflect.String:
		return "text"
	}
	if t == reflect.TypeFor[time.Duration]() || t == reflect.TypeFor[api.ReadableDuration]() {
		return "duration"
	}
	return "number"
}

func object(t reflect.Type) string {
	name := t.Name()
	if _, known := types[name]; known {
		return name
	}
	own := fields{}
	types[name] = own
	for i := range t.NumField() {
		field := t.Field(i)
		key := strings.Split(field.Tag.Get("json"), ",")[0]
		if !field.IsExported() || key == "-" {
			continue
		}
		if key == "" {
			key = field.Name
		}
		own[key] = describe(field.Type)
		// Most other names are the same one with underscores, which whoever reads this table knows.
		for _, alias := range strings.Split(field.Tag.Get("alias"), ",") {
			if alias != "" && !strings.EqualFold(strings.ReplaceAll(alias, "_", ""), key) {
				own[alias] = "=" + key
			}
		}
	}
	return name
}

func main() {
	roots := fields{}
	for _, kind := range kinds {
		entry, err := api.MakeConfigEntry(kind, "")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		roots[kind] = object(reflect.TypeOf(entry).Elem())
	}
	types["kinds"] = roots
	object(reflect.TypeFor[api.PreparedQueryDefinition]())
	object(reflect.TypeFor[api.CatalogRegistration]())
	out := json.NewEncoder(os.Stdout)
	out.SetIndent("", "  ")
	if err := out.Encode(types); err != nil {
		panic(err)
	}
}
