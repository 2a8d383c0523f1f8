/** Nomad (`REAL_NOMAD`) with workload identities, as `nomad setup consul` configures them, under default deny. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { freePorts, httpRequest, type Ports, runCommand, startAgentProcess } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'
import { makeUntil } from '../../support/until.ts'

const NOMAD = process.env.REAL_NOMAD || installed('vault-nomad', 'bin/nomad')
const ROOT_TOKEN = '11111111-1111-1111-1111-111111111111'
const ACL = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${ROOT_TOKEN}" agent = "${ROOT_TOKEN}" } }`

/** For the Nomad agent itself. It cannot read KV, and can register no service but its own. */
const AGENT_RULES = `
  agent_prefix "" { policy = "read" }
  node_prefix "" { policy = "write" }
  service_prefix "" { policy = "read" }
  service_prefix "nomad" { policy = "write" }`

const JOB = `
job "shop" {
  group "web" {
    network {
      port "http" {}
    }
    service {
      name = "web"
      port = "http"
    }
    task "server" {
      driver = "raw_exec"
      consul {}
      config {
        command = "/bin/sleep"
        args    = ["300"]
      }
      template {
        data        = "{{ key \\"shop/greeting\\" }}"
        destination = "local/greeting"
      }
    }
  }
}`

/** Without the update check, the cloud fingerprinters and the other drivers, Nomad talks only to Consul. */
const nomadConfig = (folder: string, ports: Ports, consulPort: number, token: string) => `
data_dir             = "${folder}/data"
bind_addr            = "127.0.0.1"
disable_update_check = true
ports {
  http = ${ports.http}
  rpc  = ${ports.server}
  serf = ${ports.serfLan}
}
client {
  cpu_total_compute = 1000
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean"
    "driver.allowlist"     = "raw_exec"
  }
}
consul {
  address = "127.0.0.1:${consulPort}"
  token   = "${token}"
  service_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
  task_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
}`

interface Token {
  ServiceIdentities?: { ServiceName: string }[]
  Roles?: { Name: string }[]
}

const options = { timeout: 200_000, skip: !NOMAD && needs('vault-nomad') }

test('a Nomad job registers its service and reads KV with workload identities', options, async () => {
  await using stack = new AsyncDisposableStack()
  const folder = stack.adopt(mkdtempSync(join(tmpdir(), 'nomad-')), (path) => rmSync(path, { recursive: true }))
  const agent = await startAgentProcess(['-dev', `-hcl=${ACL}`], { token: ROOT_TOKEN })
  stack.defer(async () => void (await agent.kill()))
  async function consul<T>(method: string, path: string, body?: string): Promise<T> {
    const response = await agent.http(method, `/v1/${path}`, body, { 'X-Consul-Token': ROOT_TOKEN })
    assert.equal(response.status, 200, response.body)
    return JSON.parse(response.body)
  }
  await consul('PUT', 'kv/shop/greeting', 'hello')
  await consul('PUT', 'acl/policy', JSON.stringify({ Name: 'nomad-agent', Rules: AGENT_RULES }))
  const { SecretID } = await consul<{ SecretID: string }>('PUT', 'acl/token', '{"Policies":[{"Name":"nomad-agent"}]}')

  const ports = await freePorts()
  writeFileSync(join(folder, 'nomad.hcl'), nomadConfig(folder, ports, agent.ports.http, SecretID))
  const child = spawn(NOMAD!, ['agent', '-dev', `-config=${join(folder, 'nomad.hcl')}`], {
    env: { HOME: folder, PATH: process.env.PATH },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  const closed = once(child, 'close')
  // In dev mode, Nomad stops its tasks and unmounts their directories before it exits.
  stack.defer(async () => {
    child.kill('SIGINT')
    await closed
  })
  const until = makeUntil(60_000, () => output.replace(/.* http: request .*\n/g, '').slice(-10_000))
  const address = `http://127.0.0.1:${ports.http}`
  const get = async (path: string) => (await httpRequest(ports.http, 'GET', path)).body
  async function nomad(args: string[], input = ''): Promise<void> {
    const consulEnv = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, CONSUL_HTTP_TOKEN: ROOT_TOKEN }
    const env = { NOMAD_ADDR: address, ...(args[0] === 'setup' && consulEnv) }
    const { code, stdout, stderr } = await runCommand(args, { command: NOMAD!, env, input })
    assert.equal(code, 0, stdout + stderr)
  }
  await until('Nomad publishes its keys', async () => (await get('/.well-known/jwks.json')).includes('"kid"'))
  await until('its node is ready', async () => (await get('/v1/nodes')).includes('"Status":"ready"'))

  await nomad(['setup', 'consul', '-y', `-jwks-url=${address}/.well-known/jwks.json`])
  await nomad(['job', 'run', '-detach', '-'], JOB)
  await until('the template has the value from KV', async () => {
    const [{ ID }] = JSON.parse(await get('/v1/job/shop/allocations')) as [{ ID: string }]
    return (await get(`/v1/client/fs/cat/${ID}?path=server/local/greeting`)) === 'hello'
  })
  await until(
    'the service is registered',
    async () => (await consul<unknown[]>('GET', 'catalog/service/web')).length === 1,
  )

  const tokens = await consul<Token[]>('GET', 'acl/tokens?authmethod=nomad-workloads')
  const grants = tokens.map(({ ServiceIdentities = [], Roles = [] }) =>
    [
      ...ServiceIdentities.map(({ ServiceName }) => `service ${ServiceName}`),
      ...Roles.map(({ Name }) => `role ${Name}`),
    ].join(),
  )
  assert.deepEqual(new Set(grants), new Set(['role nomad-default-tasks', 'service web']))
})
