/**
 * Directed tests of read freshness on three servers with read workers and a client agent. Each arranges the moment at
 * which one check alone keeps a read from returning a value that an acknowledged write has replaced.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import { transferLeadership, untilReplaced } from '../../support/chaos.ts'
import { SHORT_TIMEOUTS } from '../../support/elections.ts'
import { NO_PROC } from '../../support/peer-socket.ts'
import { type Quorum, type QuorumServer, RESPONSE_TIMEOUT_MS, startQuorum } from '../../support/quorum.ts'
import { untilWorkersServe, WITH_WORKERS, workerReads } from '../../support/quorum-workers.ts'
import { getRequest, RawConnection } from '../../support/raw-connection.ts'

const CONNECTIONS = 16
/** Whether a missing check shows depends on how threads are scheduled, so each test repeats its scenario. */
const ROUNDS = 3
const WRITES = 100
/** The backlog that keeps the workers busy for some tens of milliseconds. */
const BACKLOG = { connections: 100, pipelined: 64 }

const KEY = '/v1/kv/fresh'
const DEFAULT_READ = `${KEY}?raw`
const CONSISTENT_READ = `${KEY}?raw&consistent`
const READ = getRequest(DEFAULT_READ)

suite('a read that arrives after a write was acknowledged returns it', { timeout: 400_000, skip: NO_PROC }, () => {
  let quorum: Quorum
  let client: QuorumServer
  let version = 0
  const opened: RawConnection[] = []
  before(async () => {
    const settings = { ...SHORT_TIMEOUTS, limits: { http_max_conns_per_client: 1000 } }
    quorum = await startQuorum(['ours', 'ours', 'ours'], { serverConfig: WITH_WORKERS, settings })
    client = await quorum.startClient()
    await untilWorkersServe(quorum)
  })
  afterEach(() => {
    for (const connection of opened.splice(0)) connection.close()
    for (const agent of [...quorum.servers, client]) agent.signal('SIGCONT')
  })
  after(() => quorum?.stop())

  /** Writes the next version at one of the agents. Attempts that time out may still take effect, hence the CAS. */
  async function write(...agents: QuorumServer[]): Promise<void> {
    const value = String(++version)
    let attempts = 0
    await quorum.until(`version ${value} is written`, async () => {
      const agent = agents[attempts++ % agents.length]!
      const { status, index } = await agent.ask('GET', KEY, undefined, RESPONSE_TIMEOUT_MS)
      const { body } = await agent.ask('PUT', `${KEY}?cas=${status === 200 ? index : 0}`, value, RESPONSE_TIMEOUT_MS)
      return body.trim() === 'true'
    })
  }

  /** Opens connections that have each served a read, so that results are cached and threads have taken them over. */
  async function open(agent: QuorumServer, count = CONNECTIONS): Promise<RawConnection[]> {
    const connections = await Promise.all(Array.from({ length: count }, () => RawConnection.open(agent)))
    opened.push(...connections)
    await Promise.all(connections.map((connection) => connection.get(DEFAULT_READ)))
    return connections
  }

  /** Every fourth read is consistent. */
  const sendReads = (connections: RawConnection[]) =>
    Promise.all(
      connections.map((connection, n) => connection.send(getRequest(n % 4 === 3 ? CONSISTENT_READ : DEFAULT_READ))),
    )

  /** A read may fail during an election. @returns how many succeeded */
  async function assertFresh(connections: RawConnection[]): Promise<number> {
    const replies = await Promise.all(connections.map((connection) => connection.receive()))
    const served = replies.filter((reply) => reply !== undefined).filter(({ status }) => status < 500)
    const stale = served.filter(({ body }) => body !== String(version))
    assert.ok(
      stale.length === 0,
      `${stale.length} of ${replies.length} reads returned ${stale[0]?.body}, not ${version}`,
    )
    return served.length
  }

  /** Repeats a scenario until it has served reads in enough rounds. */
  async function repeat(rounds: number, scenario: () => Promise<number>): Promise<void> {
    await write(...quorum.servers)
    const shared = opened.length
    for (let proven = 0; proven < rounds;) {
      if ((await scenario()) > 0) proven++
      for (const connection of opened.splice(shared)) connection.close()
    }
  }

  /**
   * Sends the first byte of a read on each connection. An agent serves the rest as soon as it reads it from the socket,
   * without waiting for the other events of that tick.
   */
  async function beginReads(connections: RawConnection[]): Promise<void> {
    await Promise.all(connections.map((connection) => connection.send(READ.slice(0, 1))))
  }

  /** Makes the sockets readable. An agent handles its events in the order in which they became ready. */
  async function continueReads(connections: RawConnection[]): Promise<void> {
    await Promise.all(connections.map((connection) => connection.send(READ.slice(1, 2))))
  }

  async function completeReads(connections: RawConnection[], pipelined = 0): Promise<void> {
    await Promise.all(connections.map((connection) => connection.send(READ.slice(2) + READ.repeat(pipelined))))
  }

  const otherThan = (server: QuorumServer) => quorum.servers.filter((other) => other !== server)

  test('on every connection to every agent', async () => {
    const connections = (await Promise.all([...quorum.servers, client].map((agent) => open(agent, 4)))).flat()
    const leader = await quorum.leader()
    await repeat(WRITES, async () => {
      await write(leader)
      await sendReads(connections)
      return assertFresh(connections)
    })
    assert.ok(
      (await Promise.all(quorum.servers.map(workerReads))).some((reads) => reads > 0),
      'workers served reads',
    )
  })

  test('in a worker that has been busy since before the write', () =>
    repeat(ROUNDS, async () => {
      const leader = await quorum.leader()
      const [busy, late, idle] = [await open(leader, BACKLOG.connections), await open(leader), await open(leader, 4)]
      await beginReads([...busy, ...late])
      await Promise.all(idle.map((connection) => connection.get(DEFAULT_READ)))

      // Each worker wakes to a backlog, followed in the same tick by the late reads. It learns of the write only later.
      await leader.freeze()
      await continueReads(busy)
      await completeReads(busy, BACKLOG.pipelined)
      await continueReads(late)
      leader.signal('SIGCONT')
      // A follower's RPC reaches the main thread without passing through a worker.
      await write(...otherThan(leader))
      await completeReads(late)
      return assertFresh(late)
    }))

  test('at a leader that was frozen and replaced', () =>
    repeat(ROUNDS, async () => {
      const leader = await quorum.leader()
      const connections = await open(leader)
      await leader.freeze()
      await untilReplaced(quorum, leader)
      await write(...otherThan(leader))
      await sendReads(connections)
      leader.signal('SIGCONT')
      return assertFresh(connections)
    }))

  test('at a leader that transferred its leadership', () =>
    repeat(ROUNDS, async () => {
      const connections = await open(await quorum.leader())
      const former = await transferLeadership(quorum)
      await former.freeze()
      await write(...otherThan(former))
      await sendReads(connections)
      former.signal('SIGCONT')
      return assertFresh(connections)
    }))

  test('at a follower that missed the write', () =>
    repeat(ROUNDS, async () => {
      const leader = await quorum.leader()
      const follower = otherThan(leader)[0]!
      const connections = await open(follower)
      await follower.freeze()
      await write(...otherThan(follower))
      await sendReads(connections)
      follower.signal('SIGCONT')
      return assertFresh(connections)
    }))

  test('at a client agent that still awaits the response to an identical read', () =>
    repeat(ROUNDS, async () => {
      const leader = await quorum.leader()
      const [early, idle, ...late] = (await open(client)) as [RawConnection, RawConnection, ...RawConnection[]]
      await beginReads(late)

      // The agent has sent the RPC of the early read once it has served two later requests by itself.
      await leader.freeze()
      await early.send(READ)
      for (let n = 0; n < 2; n++) await idle.get('/v1/agent/services')
      await client.freeze()

      // The agent wakes to the late reads, followed by the RPC's response from before the write.
      await continueReads(late)
      leader.signal('SIGCONT')
      await Promise.allSettled(quorum.servers.map((server) => server.ask('GET', CONSISTENT_READ)))
      await write(...quorum.servers)
      await completeReads(late)
      client.signal('SIGCONT')
      await early.receive()
      return assertFresh(late)
    }))
})
