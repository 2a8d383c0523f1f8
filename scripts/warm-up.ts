/**
 * What runs before the code caches are recorded (compile.ts): agents on 127.0.0.1, and an application's ordinary
 * requests. Each function that it calls is read at every start, so rare operations are left to compile at their first use.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { Resolver } from 'node:dns/promises'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import type { Io } from '../src/cli/command.ts'
import { freePorts } from './free-ports.ts'

/** Runs the command as if in a new process. @returns its exit code */
export type Program = (argv: string[], io: Io) => Promise<number>

const PAUSE_MS = 20
const LISTENERS = ['http', 'dns', 'server', 'serf-lan', 'serf-wan'] as const

interface Agent {
  ports: Record<(typeof LISTENERS)[number], number>
  /** @returns the exit code */
  command(line: string): Promise<number>
}

/** Taken at once, so that no two agents get the same. */
const PORTS = await freePorts(4 * LISTENERS.length)

/** Resolves once the agent accepts writes. If it exits, so does this process. */
async function startAgent(program: Program, flags: string[], token = ''): Promise<Agent> {
  const output: string[] = []
  const print = (line: unknown) => void output.push(String(line))
  const io: Io = { out: print, outBytes: print, err: print, stdin: () => new Uint8Array(0), env: {} }
  const ports = Object.fromEntries(LISTENERS.map((name) => [name, PORTS.pop()!])) as Agent['ports']
  const local = ['-bind=127.0.0.1', '-client=127.0.0.1', '-grpc-port=-1', '-grpc-tls-port=-1']
  const portFlags = LISTENERS.map((name) => `-${name}-port=${ports[name]}`)
  void program(['agent', ...flags, ...local, ...portFlags], io).then((code) => {
    throw new Error(`the agent exited with ${code}:\n${output.join('\n')}`)
  })
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}`, CONSUL_HTTP_TOKEN: token }
  const command = (line: string) => program(line.split(' '), { ...io, env })
  while (!output.some((line) => line.includes('Consul agent running!'))) await wait(PAUSE_MS)
  while ((await command('kv put colour green')) !== 0) await wait(PAUSE_MS)
  return { ports, command }
}

export async function warmUpDevAgent(program: Program): Promise<void> {
  const { command } = await startAgent(program, ['-dev', '-node=built'])
  for (const line of ['kv get colour', 'members', 'catalog services', 'version']) await command(line)
}

/** A durable server and a client agent, with gossip encryption and default deny. */
export async function warmUpCluster(program: Program): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-warm-up-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))
  const token = randomUUID()
  const key = randomBytes(32).toString('base64')
  const flagsOf = (node: string, tokens: string) => [
    ...[`-node=${node}`, `-data-dir=${join(folder, node)}`, `-encrypt=${key}`],
    `-hcl=acl { enabled = true, default_policy = "deny", tokens { ${tokens} = "${token}", agent = "${token}" } }`,
  ]
  const serverFlags = ['-server', '-bootstrap', '-hcl=performance { raft_multiplier = 1 }']
  const server = await startAgent(program, [...flagsOf('server', 'initial_management'), ...serverFlags], token)
  const joinFlag = `-retry-join=127.0.0.1:${server.ports['serf-lan']}`
  const client = await startAgent(program, [...flagsOf('client', 'default'), joinFlag], token)
  await useAsApplication(client)
  for (const line of ['kv get -recurse colour', 'acl token read -self']) await client.command(line)
}

async function useAsApplication({ ports }: Agent): Promise<void> {
  async function send(method: string, path: string, body?: object, token = ''): Promise<Record<string, string>> {
    const request = { method, body: JSON.stringify(body), headers: { 'X-Consul-Token': token } }
    const response = await fetch(`http://127.0.0.1:${ports.http}/v1/${path}`, request)
    const text = await response.text()
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`)
    return text.startsWith('{') ? JSON.parse(text) : {}
  }
  const rules = ['key', 'service', 'node', 'session'].map((kind) => `${kind}_prefix "" { policy = "write" }`)
  await send('PUT', 'acl/policy', { Name: 'web', Rules: rules.join('\n') })
  const { SecretID } = await send('PUT', 'acl/token', { Policies: [{ Name: 'web' }] })
  const get = (path: string) => send('GET', path, undefined, SecretID)
  const put = (path: string, body?: object) => send('PUT', path, body, SecretID)

  await put('agent/service/register', { Name: 'web', Port: 80, Tags: ['v1'], Check: { TTL: '1m' } })
  await put('agent/check/pass/service:web')
  await put('catalog/register', { Node: 'other', Address: '127.0.0.2', Service: { Service: 'web', Port: 80 } })
  const { ID } = await put('session/create', { TTL: '1m', NodeChecks: [] })
  await put(`kv/lock?acquire=${ID}`, {})
  await put(`session/renew/${ID}`)
  await put('txn', [{ KV: { Verb: 'set', Key: 'shape', Value: '' } }])
  for (const path of READS) await get(path)
  const resolver = new Resolver()
  resolver.setServers([`127.0.0.1:${ports.dns}`])
  await resolver.resolve4('web.service.consul')
  await resolver.resolveSrv('web.service.consul')
  await put(`kv/lock?release=${ID}`, {})
  await put(`session/destroy/${ID}`)
  await send('DELETE', 'kv/lock')
  await put('agent/service/deregister/web')
}

const READS = [
  ...['kv/colour?index=1', 'kv/?recurse', 'kv/?keys', 'agent/services', 'agent/checks'],
  ...['catalog/services', 'catalog/nodes', 'catalog/service/web', 'health/checks/web', 'health/state/any'],
  ...['health/service/web?passing', 'health/service/web?cached', 'health/service/web?index=1&stale'],
]
