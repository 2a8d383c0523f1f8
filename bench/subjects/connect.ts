/**
 * `npm run bench -- connect`: compares the service mesh of Consul and Proconsul. Both run at once, each with an
 * agent and built-in proxies on the service side and the client side. They are loaded alternately, and the result is
 * the median of the per-round ratios.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { pickPorts } from '../../test/support/ports.ts'
import { figure } from '../figure.ts'
import { CACHE, median, wrk } from '../load.ts'
import { type StartedAgent, startAgent, type TargetName } from '../targets.ts'

const CASES = [
  { name: 'one stream', unit: 'MB/s', goal: 0.7, load: stream },
  { name: 'small requests, 32 connections', unit: '/s', goal: 0.8, load: requests },
  { name: 'new connections, 8 at a time', unit: '/s', load: connections },
  { name: 'certificates signed', unit: '/s', goal: 1, load: leafCerts },
]
/** Goal for the delay from an intention write until it applies to new connections. */
const APPLY_MS_MAX = 100
const CHANGES = 10
const CHUNK = Buffer.alloc(64 * 1024, 'x')
const RESPONSE = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok'

interface Mesh {
  name: TargetName
  agent: StartedAgent
  /** Local upstream ports of the streaming service and the request-response service. */
  streamed: number
  answered: number
  stop(): Promise<void>
}

export async function benchConnect(
  commands: Record<TargetName, string>,
  { pairs, seconds }: { pairs: string; seconds: string },
): Promise<void> {
  const [source, answers] = [await listening(createServer(streamData)), await listening(createServer(answer))]
  const meshes: Mesh[] = []
  try {
    for (const name of ['consul', 'proconsul'] as const) {
      meshes.push(await startMesh(name, commands[name], portOf(source), portOf(answers)))
    }
    console.log(`\nthe service mesh (median of ${pairs} rounds)`)
    console.log(
      `  ${'what'.padEnd(32)}${'Consul'.padStart(10)}${'Proconsul'.padStart(11)}${'ratio'.padStart(8)}   goal`,
    )
    for (const { name, unit, goal, load } of CASES) {
      // Warm up the JIT.
      for (const mesh of meshes) await load(mesh, '1')
      const rounds: Record<TargetName, number>[] = []
      for (let i = 0; i < Number(pairs); i++) {
        const round = { consul: 0, proconsul: 0 }
        for (const mesh of i % 2 === 0 ? meshes : meshes.toReversed()) round[mesh.name] = await load(mesh, seconds)
        rounds.push(round)
      }
      const [theirs, ours] = [rounds.map(({ consul }) => consul), rounds.map(({ proconsul }) => proconsul)]
      const ratio = median(rounds.map(({ consul, proconsul }) => proconsul / consul))
      const met = goal === undefined ? '' : `≥ ${goal}${ratio >= goal ? '' : '  missed'}`
      const [shownTheirs, shownOurs] = [theirs, ours].map((each) => figure(median(each), unit))
      console.log(
        `  ${name.padEnd(32)}${shownTheirs!.padStart(10)}${shownOurs!.padStart(11)}${ratio.toFixed(2).padStart(8)}   ${met}`,
      )
    }
    for (const mesh of meshes) {
      const ms = await changedIntentions(mesh)
      const met = Math.max(...ms) <= APPLY_MS_MAX ? '' : '  missed'
      const figures = `${median(ms).toFixed(1)} ms, at most ${Math.max(...ms).toFixed(1)} ms`
      console.log(`  an intention change applies after ${figures} (${mesh.name})   ≤ ${APPLY_MS_MAX}${met}`)
    }
  } finally {
    for (const mesh of meshes) await mesh.stop()
    for (const server of [source, answers]) server.close()
  }
}

export async function startMesh(name: TargetName, command: string, source: number, answers: number): Promise<Mesh> {
  const [streamed, answered, streams, answersAt] = (await pickPorts(4)) as [number, number, number, number]
  const children: ChildProcess[] = []
  // Lift the per-client connection limit and the CSR rate limit.
  const limits = `limits { http_max_conns_per_client = 10000 }`
  const caConfig = 'connect { enabled = true ca_config { csr_max_per_second = 0 } }'
  const agent = await startAgent(name, command, ['-dev', '-node=bench', `-hcl=${limits}`, `-hcl=${caConfig}`])
  const stop = async () => {
    for (const child of children) {
      const closed = once(child, 'exit')
      if (child.kill()) await closed
    }
    await agent.stop()
  }
  const proxy = (...args: string[]) => {
    const env = { ...process.env, CONSUL_HTTP_ADDR: agent.http }
    children.push(spawn(command, ['connect', 'proxy', '-log-level=error', ...args], { env, stdio: 'ignore' }))
  }
  const serve = (service: string, port: number, at: number) =>
    proxy(`-service=${service}`, `-service-addr=127.0.0.1:${port}`, `-listen=127.0.0.1:${at}`, '-register')
  const mesh = { name, agent, streamed, answered, stop }
  try {
    serve('source', source, streams)
    serve('answers', answers, answersAt)
    proxy('-service=web', `-upstream=source:${streamed}`, `-upstream=answers:${answered}`)
    while (!(await isOpen(streamed)) || !(await isOpen(answered))) await new Promise((done) => setTimeout(done, 50))
    return mesh
  } catch (error) {
    await stop()
    throw error
  }
}

/** @returns megabytes per second received by the client */
export function stream({ streamed }: Mesh, seconds: string): Promise<number> {
  return new Promise((done, fail) => {
    let bytes = 0
    let startedAt = 0
    const onread = {
      buffer: Buffer.alloc(1024 * 1024),
      callback(length: number) {
        if (bytes === 0) {
          startedAt = performance.now()
          setTimeout(() => {
            done(bytes / 1000 / (performance.now() - startedAt))
            socket.destroy()
          }, Number(seconds) * 1000)
        }
        bytes += length
        return true
      },
    }
    const socket = connect({ host: '127.0.0.1', port: streamed, onread })
    socket.on('error', fail)
    socket.write('go')
  })
}

export function requests(mesh: Mesh, seconds: string): Promise<number> {
  return wrk({ ...mesh.agent, http: `http://127.0.0.1:${mesh.answered}` }, seconds, '/', 32)
}

export async function connections({ answered }: Mesh, seconds: string): Promise<number> {
  const startedAt = performance.now()
  const end = startedAt + Number(seconds) * 1000
  let count = 0
  const client = async () => {
    while (performance.now() < end) {
      if (!(await isOpen(answered))) throw new Error('a connection was refused')
      count += 1
    }
  }
  await Promise.all(Array.from({ length: 8 }, client))
  return (count * 1000) / (performance.now() - startedAt)
}

let runCount = 0

/** Each request is for a new service, so each one signs a certificate. */
export function leafCerts({ agent }: Mesh, seconds: string): Promise<number> {
  const script = join(CACHE, 'leaves.lua')
  const path = `/v1/agent/connect/ca/leaf/of-${++runCount}`
  writeFileSync(script, `local n = 0\nrequest = function() n = n + 1; return wrk.format("GET", "${path}-" .. n) end\n`)
  return wrk(agent, seconds, path, 16, script)
}

/** @returns the milliseconds until each change applied to new connections */
async function changedIntentions({ agent, answered }: Mesh): Promise<number[]> {
  const found: number[] = []
  for (let i = 0; i < CHANGES; i++) {
    const isAllowed = i % 2 === 1
    const path = `${agent.http}/v1/connect/intentions/exact?source=web&destination=answers`
    const response = await fetch(path, {
      method: 'PUT',
      body: JSON.stringify({ Action: isAllowed ? 'allow' : 'deny' }),
    })
    if (!response.ok) throw new Error(await response.text())
    const startedAt = performance.now()
    let last = startedAt
    do last = performance.now()
    while ((await isOpen(answered)) !== isAllowed)
    found.push(last - startedAt)
  }
  return found
}

/** Whether the service responds on a new connection. */
function isOpen(port: number): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect({ host: '127.0.0.1', port })
    socket.on('data', () => {
      done(true)
      socket.destroy()
    })
    socket.on('error', () => done(false)).on('close', () => done(false))
    socket.write('GET / HTTP/1.1\r\n\r\n')
  })
}

export function streamData(socket: Socket): void {
  socket.on('error', () => {})
  socket.once('data', () => {
    const more = () => {
      while (socket.write(CHUNK));
    }
    socket.on('drain', more)
    more()
  })
}

/** Assumes that each request arrives in one chunk. */
export function answer(socket: Socket): void {
  socket.on('error', () => {}).on('data', () => socket.write(RESPONSE))
}

async function listening(server: Server): Promise<Server> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}

function portOf(server: Server): number {
  return (server.address() as AddressInfo).port
}
