# Runs an application with Consul KV keys as environment variables, and restarts it when a key changes. See README.md.

# By default, consul-template does not log what it renders and exits only on SIGINT.
log_level   = "info"
kill_signal = "SIGTERM"

consul {
  # 0 retries forever. By default, consul-template exits after twelve failed attempts and stops the application.
  retry {
    attempts    = 0
    max_backoff = "10s"
  }
}

wait {
  min = "1s"
  max = "5s"
}

template {
  destination = "/run/orders/environment"
  perms       = "0600"
  # config/orders/db-host becomes DB_HOST. Values are shell-quoted, so they can contain any character.
  contents = <<-EOT
  {{- range ls "config/orders" }}
  export {{ .Key | replaceAll "-" "_" | toUpper }}='{{ .Value | replaceAll "'" "'\\''" }}'
  {{- end }}
  EOT
}

exec {
  command = ["sh", "-c", ". /run/orders/environment; exec node server.js"]
  # The application deregisters and waits 6 s. It must not be killed before then.
  kill_signal  = "SIGTERM"
  kill_timeout = "30s"
  # Stagger restarts across instances.
  splay = "10s"
}
