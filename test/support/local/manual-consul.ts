import { execFileSync } from "child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { join } from "path";
import { createAdoptCommand } from "../../../cli/commands/adopt/command";
import type { Cluster } from "../../../cli/commands/adopt/cluster";
import type { PlanWithStackFile } from "../../../cli/commands/adopt/report";
import { NodeProcess } from "../../../cli/local-cluster/processes";
import { runCommand } from "../cli/run-command";
import { createTempDir } from "../runner/temp-dir";

// Consul as people configure it: HCL written by hand, and certificates from `consul tls`. Nothing here uses the
// program's own configuration.

export const managementToken = "5eed0000-0000-4000-8000-000000000001";
export const gossipKey = "Qy3w6MjoXVOMvOMSkuj43+buObaHLS8p4JONwvH0RUg=";

export const serverHcl = "server = true\nbootstrap_expect = 1\nperformance { raft_multiplier = 1 }";

export function aclHcl(defaultPolicy: "allow" | "deny", tokens = ""): string {
  return `acl {
    enabled = true
    default_policy = "${defaultPolicy}"
    tokens {
      initial_management = "${managementToken}"
      ${tokens}
    }
  }`;
}

export interface TlsOptions {
  /** Arguments of `consul tls cert create`. */
  readonly certificate?: readonly string[];
  readonly domain?: string;
  readonly verifyIncoming?: boolean;
  readonly verifyServerHostname?: boolean;
  readonly verifyHttpsClients?: boolean;
  readonly minVersion?: string;
}

/** What `adopt --json` prints. */
export interface AdoptResult {
  readonly cluster: Cluster;
  readonly ways: readonly [takeover: PlanWithStackFile, stay: PlanWithStackFile];
}

/** A temporary directory with a CA, and the nodes that were started from it. */
export class ManualConsul {
  readonly directory = createTempDir();
  private readonly processes: NodeProcess[] = [];
  private ca: string | undefined;

  constructor(readonly binary: string) {}

  /** Creates the CA on first use. @returns the path of its certificate */
  getCaFile(domain = "consul"): string {
    if (this.ca === undefined) {
      this.runTlsCommand("ca", "create", `-domain=${domain}`);
      this.ca = join(this.directory, `${domain}-agent-ca.pem`);
    }
    return this.ca;
  }

  createCertificate(args: readonly string[], domain = "consul"): { cert: string; key: string } {
    this.getCaFile(domain);
    const output = this.runTlsCommand("cert", "create", `-domain=${domain}`, ...args);
    const [cert = "", key = ""] = [...output.matchAll(/Saved (\S+)/g)].map(([, file = ""]) =>
      join(this.directory, file),
    );
    return { cert, key };
  }

  private runTlsCommand(...args: string[]): string {
    return execFileSync(this.binary, ["tls", ...args], { cwd: this.directory, stdio: "pipe", encoding: "utf8" });
  }

  /** Creates a certificate. @returns a `tls` block that uses it, by default as in HashiCorp's deployment guide */
  createTlsHcl(options: TlsOptions = {}): string {
    const { certificate = ["-server"], domain, minVersion = "TLSv1_2" } = options;
    const { verifyIncoming = true, verifyServerHostname = true, verifyHttpsClients = false } = options;
    const { cert, key } = this.createCertificate(certificate, domain);

    return `tls {
      defaults {
        ca_file = "${this.getCaFile()}"
        cert_file = "${cert}"
        key_file = "${key}"
        verify_incoming = ${verifyIncoming}
        verify_outgoing = true
        tls_min_version = "${minVersion}"
      }
      internal_rpc { verify_server_hostname = ${verifyServerHostname} }
      https { verify_incoming = ${verifyHttpsClients} }
    }`;
  }

  /** Writes a node's configuration, one file for each piece of HCL. @returns the arguments that start the node */
  configure(name: string, address: string, hcl: readonly string[]): string[] {
    const configDir = join(this.directory, `${name}.d`);
    const base = `
      node_name = "${name}"
      bind_addr = "${address}"
      client_addr = "${address}"
      data_dir = "${join(this.directory, name)}"
      disable_update_check = true
      retry_interval = "1s"`;

    mkdirSync(configDir);
    for (const [index, text] of [base, ...hcl].entries()) writeFileSync(join(configDir, `${index + 10}.hcl`), text);
    return ["agent", `-config-dir=${configDir}`];
  }

  /** Gives a node that has not started yet these gossip keys, with the primary key first. */
  writeKeyring(name: string, keys: readonly string[]): void {
    const directory = join(this.directory, name, "serf");
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, "local.keyring"), JSON.stringify(keys));
  }

  /** Starts a node on a loopback address. */
  start(name: string, address: string, hcl: readonly string[]): void {
    const log = join(this.directory, `${name}.log`);
    this.processes.push(new NodeProcess(this.binary, this.configure(name, address, hcl), this.directory, log));
  }

  /** Runs `adopt` in this process, and writes its stack files to a new directory. */
  async adopt(args: readonly string[], environment: Readonly<Record<string, string>> = {}) {
    const output = { stdout: "", stderr: "", directory: mkdtempSync(join(this.directory, "project-")) };
    const status = await runCommand(
      createAdoptCommand(output.directory, environment),
      args,
      (chunk) => void (output.stdout += chunk),
      (chunk) => void (output.stderr += chunk),
    );
    return { status, ...output };
  }

  async stop(): Promise<void> {
    for (const node of this.processes) await node.terminate("SIGKILL");
    rmSync(this.directory, { recursive: true, force: true });
  }
}
