/**
 * Measures gossip throughput per core, and the number of agents per process:
 *
 *     npm run bench -- gossip packets          pings per second, with and without sockets and encryption
 *     npm run bench -- gossip pools [500]      that many pools on loopback in this process, and whether they stay stable
 *     npm run bench -- gossip http [seconds]   gossip health of an agent under full HTTP load
 */
import { fork } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { Agent, get } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import { type GossipPool, openPool, type PoolDeps } from '../../src/agent/network/gossip/gossip.ts'
import { makeLog } from '../../src/base/logging/log.ts'
import { seededRandom } from '../../src/base/random.ts'
import { LAN, SERF } from '../../src/core/gossip/config.ts'
import { makeSerf } from '../../src/core/gossip/serf.ts'
import { nodeHost } from '../../src/host/node.ts'
import { seal } from '../../src/wire/gossip/crypto.ts'
import { decodePacket, encodeMessage, encodePacket } from '../../src/wire/gossip/gossip.ts'
import { gossipCodec } from '../../src/wire/gossip/serf.ts'

const KEY = new Uint8Array(16).fill(7)
const PING = { type: 'ping', SeqNo: 1, Node: 'me', SourceAddr: '', SourcePort: 0, SourceNode: 'other' } as const
const SECONDS = 5

function report(what: string, figure: string): void {
  console.log(`${what.padEnd(60)} ${figure}`)
}

function bare(sealed: boolean): void {
  const serf = makeSerf({
    name: 'me',
    address: { host: '10.0.0.1', port: 1 },
    tags: {},
    memberlist: LAN,
    serf: SERF,
    codec: gossipCodec,
    random: seededRandom(1),
    now: 0,
  })
  serf.take()
  const nonce = new Uint8Array(12)
  const keyring = { keys: sealed ? [KEY] : [] }
  const plain = encodeMessage({ ...PING, SourceAddr: '10.0.0.2', SourcePort: 2 })
  const packet = sealed ? seal(KEY, nonce, plain) : plain
  const from = { host: '10.0.0.2', port: 2 }
  const startedAt = performance.now()
  const spent = process.cpuUsage()
  let handled = 0
  while (performance.now() - startedAt < SECONDS * 1000) {
    for (let i = 0; i < 100; i++) {
      const { messages } = decodePacket(packet, { keyring })
      serf.step(handled * 0.001, { kind: 'packet', from, messages })
      for (const effect of serf.take()) {
        if (effect.kind !== 'send') continue
        const out = encodePacket(effect.parts, { crc: effect.crc, compress: true })
        if (sealed) seal(KEY, nonce, out)
      }
      handled += 1
    }
  }
  const { user, system } = process.cpuUsage(spent)
  const rate = handled / ((user + system) / 1e6)
  report(`pings answered, no sockets${sealed ? ', encrypted' : ''}`, `${Math.round(rate)} per core-second`)
}

/** Creates a host whose log counts suspicions and refutations. */
function watch() {
  const seen = { suspected: 0, refuted: 0, failed: 0 }
  const log = makeLog(
    'agent',
    ({ message }) => {
      if (message.includes('Suspect ')) seen.suspected += 1
      if (message.includes('Refuting')) seen.refuted += 1
    },
    () => 'info',
  )
  return { seen, host: nodeHost(log) }
}

function poolDeps(name: string, sealed: boolean, watched: ReturnType<typeof watch>): PoolDeps {
  return {
    host: watched.host,
    role: 'client',
    pool: 'lan',
    name,
    bind: { host: '127.0.0.1', port: 0 },
    advertise: '127.0.0.1',
    tags: { role: 'node', dc: 'dc1' },
    memberlist: LAN,
    keyring: { keys: sealed ? [KEY] : [], save: async () => {} },
    verifyIncoming: true,
    verifyOutgoing: true,
    rejectionReason: () => undefined,
    onMember: (event) => {
      if (event === 'failed') watched.seen.failed += 1
    },
    onUserEvent: () => {},
  }
}

/** Sends pings as fast as they are acknowledged, with a few hundred in flight, and counts the acks. */
function blast(port: number, packet: Uint8Array): void {
  const socket = createSocket({ type: 'udp4', recvBufferSize: 1 << 22, sendBufferSize: 1 << 22 })
  let answered = 0
  const WINDOW = 400
  socket.on('message', () => {
    answered += 1
    socket.send(packet, port, '127.0.0.1')
  })
  socket.bind(0, '127.0.0.1', () => {
    for (let i = 0; i < WINDOW; i++) socket.send(packet, port, '127.0.0.1')
  })
  // Refill the window if packets were lost.
  let before = 0
  setInterval(() => {
    if (answered === before) for (let i = 0; i < WINDOW; i++) socket.send(packet, port, '127.0.0.1')
    before = answered
  }, 50)
  process.on('message', () => process.send?.(answered))
}

async function overSockets(sealed: boolean): Promise<void> {
  const pool = await openPool(poolDeps('me', sealed, watch()))
  const plain = encodeMessage(PING)
  const packet = sealed ? seal(KEY, new Uint8Array(12), plain) : plain
  const child = fork(fileURLToPath(import.meta.url), [
    'blast',
    String(pool.port),
    Buffer.from(packet).toString('base64'),
  ])
  const ackCount = async () => {
    child.send('count')
    return (await once(child, 'message'))[0] as number
  }
  await new Promise((done) => setTimeout(done, 1000))
  const [answered, spent, startedAt] = [await ackCount(), process.cpuUsage(), performance.now()]
  await new Promise((done) => setTimeout(done, SECONDS * 1000))
  const count = (await ackCount()) - answered
  const { user, system } = process.cpuUsage(spent)
  const seconds = (performance.now() - startedAt) / 1000
  const cores = (user + system) / 1e6 / seconds
  const what = `pings answered over loopback${sealed ? ', encrypted' : ''}`
  report(
    what,
    `${Math.round(count / seconds)} per second at ${cores.toFixed(2)} cores: ${Math.round(count / seconds / cores)} per core`,
  )
  child.kill()
  await pool.stop()
}

/** Join concurrency and rate, limited because one process does the work of all pools. */
const JOIN_CONCURRENCY = 10
const JOINS_PER_SECOND = 5
/** Settling time and observation time after all members have converged. */
const SETTLE_MS = 10_000
const WATCH_MS = 120_000

function since(startedAt: number): string {
  return `${((performance.now() - startedAt) / 1000).toFixed(1)} s`
}

async function pools(count: number): Promise<void> {
  const watched = watch()
  const all: GossipPool[] = []
  const startedAt = performance.now()
  for (let i = 0; i < count; i++) all.push(await openPool(poolDeps(`n${i}`, false, watched)))
  report(`${count} pools open after`, since(startedAt))
  const joining = performance.now()
  // Joins a few at a time and retries like `retry_join`, since all pools compete for one event loop.
  const joinAll = async (from: number) => {
    for (let i = from; i < count; i += JOIN_CONCURRENCY) {
      const wait = joining + (i * 1000) / JOINS_PER_SECOND - performance.now()
      if (wait > 0) await new Promise((done) => setTimeout(done, wait))
      while (i > 0 && !(await all[i]!.join([`127.0.0.1:${all[i >> 1]!.port}`]).then(Boolean, () => false)));
    }
  }
  await Promise.all(Array.from({ length: JOIN_CONCURRENCY }, (_, from) => joinAll(from)))
  const converged = () =>
    all.every(({ serf }) => {
      const members = serf.members()
      return members.length === count && members.every(({ status }) => status === 'alive')
    })
  report('all have joined after', since(startedAt))
  while (!converged()) await new Promise((done) => setTimeout(done, 200))
  const used = process.cpuUsage()
  report(
    'membership converged after',
    `${since(startedAt)}, ${((used.user + used.system) / 1e6).toFixed(0)} s of CPU time`,
  )
  report('suspicions, refutations, deaths until then', JSON.stringify(watched.seen))
  await new Promise((done) => setTimeout(done, SETTLE_MS))
  const joined = { ...watched.seen }
  const [spent, from] = [process.cpuUsage(), performance.now()]
  const rssBefore = process.memoryUsage.rss()
  await new Promise((done) => setTimeout(done, WATCH_MS))
  const { user, system } = process.cpuUsage(spent)
  const share = (user + system) / 10 / (performance.now() - from)
  report('CPU over the next two minutes, of one core', `${share.toFixed(0)} %`)
  const seen = diff(joined, watched.seen)
  report('suspicions, refutations, deaths in these two minutes', JSON.stringify(seen))
  const alive = converged()
  report('all members see each other as alive', String(alive))
  report('resident, before and after', `${mebibytes(rssBefore)}, ${mebibytes(process.memoryUsage.rss())}`)
  const stable = alive && Object.values(seen).every((times) => times === 0)
  report(`${count} pools in one process`, stable ? 'stable' : 'NOT stable')
  if (!stable) process.exitCode = 1
  await Promise.all(all.map((pool) => pool.stop()))
}

function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`
}

function diff(before: Record<string, number>, after: Record<string, number>): Record<string, number> {
  return Object.fromEntries(Object.entries(after).map(([name, value]) => [name, value - (before[name] ?? 0)]))
}

/** Keeps `connections` requests in flight until the deadline. */
function hammer(port: number, connections: number, until: number): Promise<number> {
  const agent = new Agent({ keepAlive: true, maxSockets: connections })
  let done = 0
  const one = (): Promise<void> =>
    new Promise((resolve) => {
      const request = get({ port, host: '127.0.0.1', path: '/v1/catalog/services', agent }, (response) => {
        response.resume()
        response.on('end', () => {
          done += 1
          resolve()
        })
      })
      request.on('error', () => resolve())
    })
  const line = async () => {
    while (performance.now() < until) await one()
  }
  return Promise.all(Array.from({ length: connections }, line)).then(() => done)
}

async function underHttp(seconds: number): Promise<void> {
  const { startAgentProcess } = await import('../../test/support/process.ts')
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-bench-'))
  const agent = await startAgentProcess([
    '-server',
    '-bootstrap',
    '-node=busy',
    '-bind=127.0.0.1',
    `-data-dir=${folder}`,
  ])
  const { ports } = agent
  const watched = watch()
  const peers = await Promise.all(['a', 'b', 'c'].map((name) => openPool(poolDeps(name, false, watched))))
  for (const peer of peers) await peer.join([`127.0.0.1:${ports.serfLan}`])
  const url = new URL(import.meta.url)
  const workers = Array.from(
    { length: 2 },
    () => new Worker(url, { argv: ['hammer', String(ports.http), String(seconds)] }),
  )
  const counts = await Promise.all(workers.map((worker) => once(worker, 'message')))
  const requests = counts.reduce((sum, [count]) => sum + (count as number), 0)
  report('requests served meanwhile', `${Math.round(requests / seconds)} per second`)
  const theirs = agent.output().match(/Suspect |Refuting|EventMemberFailed/g)?.length ?? 0
  report('suspicions and deaths, seen by its peers and by itself', `${JSON.stringify(watched.seen)}, ${theirs}`)
  const rtts = peers.map(({ serf }) => {
    const [x, y] = [serf.coordinate(), serf.coordinateOf('busy')]
    return y === undefined ? '?' : `${((x.Height + y.Height) * 1000).toFixed(1)} ms`
  })
  report('apparent distance (coordinate heights)', rtts.join(', '))
  await Promise.all(peers.map((peer) => peer.stop()))
  await agent.kill()
  rmSync(folder, { recursive: true, force: true })
}

const [mode, ...rest] = process.argv.slice(2)
switch (mode) {
  case 'packets':
    for (const sealed of [false, true]) bare(sealed)
    for (const sealed of [false, true]) await overSockets(sealed)
    break
  case 'pools':
    await pools(Number(rest[0] ?? 500))
    break
  case 'http':
    await underHttp(Number(rest[0] ?? 15))
    break
  case 'blast':
    blast(Number(rest[0]), Buffer.from(rest[1] ?? '', 'base64'))
    break
  case 'hammer': {
    const { parentPort } = await import('node:worker_threads')
    parentPort?.postMessage(await hammer(Number(rest[0]), 32, performance.now() + Number(rest[1]) * 1000))
    break
  }
  default:
    console.error('usage: npm run bench -- gossip packets|pools|http')
    process.exitCode = 1
}
