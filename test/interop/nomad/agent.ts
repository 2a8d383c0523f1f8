/** Runs Nomad agents (`REAL_NOMAD`) that use a secured datacenter's client agent, and contact nothing else. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { HttpsDatacenter } from '../../support/https-datacenter.ts'
import { CONSUL, freePorts, httpRequest, runCommand } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'
import { MANAGEMENT } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'

const JWKS_PATH = '/.well-known/jwks.json'
export const NOMAD = process.env.REAL_NOMAD || installed('vault-nomad', 'bin/nomad')
/** For the `skip` option of tests. */
export const NO_NOMAD = NOMAD === undefined && needs('vault-nomad')

/** As in docs/guides/integrations.md. */
const CLIENT_RULES = `
  agent_prefix "" { policy = "read" }
  node_prefix "" { policy = "read" }
  service_prefix "" { policy = "write" }`
export const SERVER_RULES = `${CLIENT_RULES}
  acl  = "write"
  mesh = "write"`

/** By default, Nomad checks for updates, and probes Docker and the metadata services of clouds. */
export const OFFLINE_SETTINGS = `
  disable_update_check = true
  client {
    cpu_total_compute = 1000
    network_interface = "${process.platform === 'darwin' ? 'lo0' : 'lo'}"
    options = {
      "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,vault"
      "driver.allowlist"     = "raw_exec"
    }
  }
`

export interface NomadOptions {
  name: string
  datacenter: HttpsDatacenter
  /** The agent's own Consul token. */
  token: string
  /** Only dev mode, which is both a server and a client, stops its tasks and unmounts their folders when it exits. */
  dev?: boolean
  /** Further configuration, in HCL. */
  settings?: string
}

export interface NomadAgent {
  readonly address: string
  /** The end of its log. */
  output(): string
  /** @returns the body of a GET request; rejects unless the status is 200 */
  text(path: string): Promise<string>
  json<T>(path: string): Promise<T>
  /** Runs a `nomad` command that must succeed. */
  run(args: string[], options?: { input?: string; env?: Record<string, string> }): Promise<void>
  /** Waits for this server's signing keys, and lets Consul accept its workload identities. */
  setUpConsul(): Promise<void>
  stop(): Promise<void>
}

/** Returns at once, before the agent listens. */
export async function startNomad({ name, datacenter, token, dev, settings = '' }: NomadOptions): Promise<NomadAgent> {
  const folder = join(datacenter.mesh.folder, `nomad-${name}`)
  const bin = join(folder, 'bin')
  mkdirSync(bin, { recursive: true })
  // Nomad runs `consul connect envoy -bootstrap` for each proxy.
  symlinkSync(CONSUL, join(bin, 'consul'))
  const ports = await freePorts()
  const common = `
    name      = "${name}"
    data_dir  = "${folder}/data"
    bind_addr = "127.0.0.1"
    advertise {
      http = "127.0.0.1"
      rpc  = "127.0.0.1"
      serf = "127.0.0.1"
    }
    ports {
      http = ${ports.http}
      rpc  = ${ports.server}
      serf = ${ports.serfLan}
    }
    ${OFFLINE_SETTINGS}
    consul {
      address      = "${datacenter.address}"
      ssl          = true
      ca_file      = "${datacenter.caFile}"
      grpc_address = "127.0.0.1:${datacenter.mesh.client.grpcPort}"
      grpc_ca_file = "${datacenter.caFile}"
      token        = "${token}"
      service_identity {
        aud = ["consul.io"]
        ttl = "1h"
      }
      task_identity {
        aud = ["consul.io"]
        ttl = "1h"
      }
    }`
  writeFileSync(join(folder, 'common.hcl'), common)
  writeFileSync(join(folder, 'own.hcl'), `${settings}\n`)
  const files = ['common.hcl', 'own.hcl'].map((file) => `-config=${join(folder, file)}`)
  const child = spawn(NOMAD!, ['agent', ...(dev ? ['-dev'] : []), ...files], {
    env: { HOME: folder, PATH: `${bin}${delimiter}${process.env.PATH}` },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  const closed = once(child, 'close')
  const agent: NomadAgent = {
    address: `http://127.0.0.1:${ports.http}`,
    output: () => `${name}:\n${output.replace(/.* http: request .*\n/g, '').slice(-8_000)}`,
    async text(path) {
      const { status, body } = await httpRequest(ports.http, 'GET', path)
      assert.equal(status, 200, body)
      return body
    },
    json: async (path) => JSON.parse(await agent.text(path)),
    async run(args, { input, env } = {}) {
      const options = { command: NOMAD!, env: { NOMAD_ADDR: agent.address, ...env }, input }
      const { code, stdout, stderr } = await runCommand(args, options)
      assert.equal(code, 0, stdout + stderr)
    },
    async setUpConsul() {
      const until = makeUntil(120_000, agent.output)
      await until('Nomad publishes its keys', async () => (await agent.text(JWKS_PATH)).includes('"kid"'))
      const env = datacenter.env(MANAGEMENT)
      await agent.run(['setup', 'consul', '-y', `-jwks-url=${agent.address}${JWKS_PATH}`], { env })
    },
    async stop() {
      child.kill(dev ? 'SIGINT' : 'SIGKILL')
      await closed
    },
  }
  return agent
}
