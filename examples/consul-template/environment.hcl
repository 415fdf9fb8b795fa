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
  # config/orders/db-host becomes DB_HOST, and log.level LOG_LEVEL. Values are shell-quoted.
  # No key may keep the application from starting: Linux rejects a variable of 128 KiB or with a NUL byte, and
  # without `command`, the shell exits if it rejects a name.
  contents = <<-EOT
  {{- range ls "config/orders" }}
  {{- $name := .Key | regexReplaceAll "[^A-Za-z0-9]" "_" | toUpper }}
  {{- $isReserved := $name | regexMatch "^(PATH|LD_.*|NODE_OPTIONS)$" }}
  {{- if or $isReserved (.Value | regexMatch "\\x00") (gt (len (print $name .Value)) 131000) }}
  echo 'ignored the key for {{ $name }}: it is reserved, binary or too large' >&2
  {{- else }}
  command export {{ $name }}='{{ .Value | replaceAll "'" "'\\''" }}'
  {{- end }}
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
