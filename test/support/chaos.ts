/**
 * Helpers for fault injection tests on a cluster of processes. Clients record their history under load; afterwards each
 * key's history must be linearizable, no index may have gone back, and every acknowledged write must be on every
 * server.
 */
import assert from 'node:assert/strict'
import { describe, History } from '../../src/sim/history.ts'
import { checkLinearizable } from '../../src/sim/linearizable.ts'
import { BurstReader } from './burst-reader.ts'
import { findIndexRegression, type IndexedRead } from './index-log.ts'
import { HistoryClient, type Quorum, type QuorumServer, RESPONSE_TIMEOUT_MS, SERVER_PORT } from './quorum.ts'

export const pause = (ms: number) => new Promise<void>((done) => setTimeout(done, ms))

let loads = 0
/** Minimum progress in each phase of a test, however slow the machine, so that the test proves something. */
const RESPONSES_MIN = 60
const ACKNOWLEDGED_MIN = 6
const BURST_READERS = 3

export interface Load {
  /** Waits until the clients have made further progress. */
  waitForProgress(): Promise<void>
  stop(): Promise<void>
  /** Stops the clients, waits for a leader and verifies the history. @returns the operation counts */
  verify(): Promise<{ operations: number; unknown: number; acknowledged: number }>
}

/**
 * Sends requests to all servers and client agents.
 * @param clients number of clients, each with one request in flight
 * @param onlyConsistent for clusters with Consul's servers, whose other reads can be stale. Also omits the burst
 *   readers
 */
export function startLoad(quorum: Quorum, clients: number, onlyConsistent = false): Load {
  const history = new History()
  const indexes: IndexedRead[] = []
  const pick = (): QuorumServer => {
    const up = [...quorum.servers, ...quorum.clients].filter((agent) => agent.up)
    const among = up.length > 0 ? up : quorum.servers
    return among[Math.floor(Math.random() * among.length)]!
  }
  const keys = `history-${++loads}`
  const all = Array.from(
    { length: clients },
    (_, n) => new HistoryClient({ name: `c${n + 1}`, history, keys, pick, onlyConsistent }),
  )
  // A client agent may change servers, and a restarted server that finds no leader serves an older state.
  const hasMonotonicState = (agent: QuorumServer) => quorum.servers.includes(agent) && agent.starts === 1
  const readers = Array.from(
    { length: onlyConsistent ? 0 : BURST_READERS },
    (_, n) => new BurstReader({ name: `r${n + 1}`, history, indexes, keys, pick, hasMonotonicState }),
  )
  const running = [...all, ...readers].map((client) => client.run())
  const stop = async () => {
    for (const client of [...all, ...readers]) client.stopped = true
    await Promise.all(running)
  }
  const answered = () => history.operations.filter(({ result }) => result !== undefined).length
  const acknowledged = () => all.reduce((sum, client) => sum + client.acknowledged.length, 0)
  return {
    stop,
    async waitForProgress() {
      const [answeredMin, acknowledgedMin] = [answered() + RESPONSES_MIN, acknowledged() + ACKNOWLEDGED_MIN]
      await quorum.until('clients are answered', () => answered() >= answeredMin && acknowledged() >= acknowledgedMin)
    },
    async verify() {
      await stop()
      const leader = await quorum.leader()
      const reader = new HistoryClient({ name: 'reader', history, keys, pick: () => leader })
      await reader.readAll(new Set(history.operations.map(({ key }) => key)))
      const verdict = checkLinearizable(history.operations)
      if (verdict.kind === 'violated') {
        const operations = verdict.operations.map(describe).join('\n')
        assert.fail(
          `the history of ${verdict.key} is not linearizable; stuck at\n${verdict.stuck.join('\n')}\nof\n${operations}`,
        )
      }
      assert.equal(verdict.kind, 'linearizable')
      const regression = findIndexRegression(indexes)
      assert.ok(regression === undefined, `an index went back: ${JSON.stringify(regression)}`)
      const acknowledged = all.flatMap((client) => client.acknowledged)
      for (const server of quorum.servers.filter(({ up }) => up)) {
        await quorum.until(`${server.name} has all that was acknowledged`, async () => {
          const { body } = await server.ask('GET', '/v1/kv/acknowledged/?keys&stale')
          const stored = new Set(JSON.parse(body) as string[])
          return acknowledged.every((key) => stored.has(key))
        })
      }
      const unknown = history.operations.filter(({ result }) => result === undefined).length
      return { operations: history.operations.length, unknown, acknowledged: acknowledged.length }
    },
  }
}

/** Timeout for asking a server for the leader, after which a frozen or partitioned one is skipped. */
const LEADER_MS = 2_000

/** Waits until a write succeeds on any running server. */
export async function untilWritable(quorum: Quorum): Promise<void> {
  await quorum.until('writes succeed', () =>
    anyAcceptsWrite(
      quorum.servers.filter((server) => server.up),
      'well',
    ),
  )
}

/** @returns true as soon as a write succeeds on any of the servers */
export function anyAcceptsWrite(servers: readonly QuorumServer[], key: string): Promise<boolean> {
  const write = async (server: QuorumServer) => {
    const { body } = await server.ask('PUT', `/v1/kv/${key}`, 'x', RESPONSE_TIMEOUT_MS)
    if (body.trim() !== 'true') throw new Error(body)
    return true
  }
  return Promise.any(servers.map(write)).catch(() => false)
}

/** The leader according to any running server. */
export async function anyLeader(quorum: Quorum): Promise<QuorumServer> {
  let found: QuorumServer | undefined
  await quorum.until('somebody names a leader', async () => {
    for (const server of quorum.servers.filter(({ up }) => up)) {
      const reply = await server.ask('GET', '/v1/status/leader', undefined, LEADER_MS).catch(() => undefined)
      const address = reply === undefined ? '' : (JSON.parse(reply.body) as string)
      found = quorum.servers.find(({ host, up }) => up && address.startsWith(`${host}:`))
      if (found !== undefined) return true
    }
    return false
  })
  return found!
}

/** Asks the leader to transfer leadership until another server leads. @returns the former leader */
export async function transferLeadership(quorum: Quorum): Promise<QuorumServer> {
  const former = await quorum.leader()
  await quorum.until('leadership is transferred', async () => {
    await former.ask('POST', '/v1/operator/raft/transfer-leader')
    return (await quorum.leader()) !== former
  })
  return former
}

/** Waits until another server leads, without asking the former leader. */
export async function untilReplaced(quorum: Quorum, leader: QuorumServer): Promise<void> {
  const others = quorum.servers.filter((server) => server !== leader)
  await quorum.until('another leads', async () => {
    const { body } = await others[0]!.ask('GET', '/v1/status/leader', undefined, RESPONSE_TIMEOUT_MS)
    return others.some(({ host }) => JSON.parse(body) === `${host}:${SERVER_PORT}`)
  })
}
