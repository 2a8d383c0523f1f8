/**
 * Elections among Proconsul and Consul server processes under load: each server gets a TimeoutNow, as in a leadership
 * transfer, a paused follower resumes, and leaders leave. No acknowledged write may be lost, and no Consul server may
 * receive a message that it does not understand.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { SHORT_TIMEOUTS, sendTimeoutNow } from '../../support/elections.ts'
import {
  type Kind,
  type Quorum,
  type QuorumServer,
  RESPONSE_TIMEOUT_MS,
  SERVER_PORT,
  startQuorum,
} from '../../support/quorum.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'

const skip = NO_CONSUL
/** Minimum number of writes to be acknowledged after each change in the cluster. */
const WRITES_EACH = 20
/** Longer than any election timeout. */
const STOPPED_MS = 11_000
const ROUNDS = 2

/** Writes to all servers in rotation until stopped. */
function load({ servers, until }: Quorum) {
  const acknowledged: string[] = []
  let running = true
  const write = async (writer: number) => {
    for (let n = 0; running; n++) {
      const up = servers.filter((server) => server.up)
      const key = `load/${writer}/${n}`
      const response = await up[(writer + n) % up.length]!.ask('PUT', `/v1/kv/${key}`, key, 5000).catch(() => undefined)
      if (response?.status === 200 && response.body.trim() === 'true') acknowledged.push(key)
      await new Promise((done) => setTimeout(done, 5))
    }
  }
  const writers = [0, 1, 2].map(write)
  return {
    /** Waits until the current servers have accepted some writes. */
    async waitForWrites(): Promise<void> {
      const before = acknowledged.length
      await until('writes are acknowledged', () => acknowledged.length >= before + WRITES_EACH)
    },
    async stop(): Promise<string[]> {
      running = false
      await Promise.all(writers)
      return acknowledged
    },
  }
}

async function assertHasKeys(quorum: Quorum, keys: string[]): Promise<void> {
  let found = new Set<string>()
  await quorum.until('a consistent read returns the keys', async () => {
    const { status, body } = await (await quorum.leader()).ask('GET', '/v1/kv/load/?keys&consistent')
    found = new Set(JSON.parse(body) as string[])
    return status === 200
  })
  assert.deepEqual(
    keys.filter((key) => !found.has(key)),
    [],
  )
}

async function termOf(server: QuorumServer): Promise<string> {
  const { body } = await server.ask('GET', '/v1/agent/self')
  return (JSON.parse(body) as { Stats: { raft: { term: string } } }).Stats.raft.term
}

function assertNoUnknownMessages({ servers }: Quorum): void {
  // A connection that broke in mid-message is not an unknown message.
  const unknown = /unknown rpc type|failed to decode incoming command: error="(?!read tcp )/
  for (const { kind, name, output } of servers) {
    if (kind === 'real') assert.doesNotMatch(output(), unknown, name)
  }
}

const mixes: Kind[][] = [
  ['ours', 'ours', 'real'],
  ['real', 'real', 'ours'],
]
for (const mix of mixes) {
  suite(`elections among ${mix.join(', ')}`, { skip, timeout: 300_000 }, () => {
    test('each wins an election after TimeoutNow, then leaders leave, and nothing is lost', async () => {
      const quorum = await startQuorum(mix, { settings: SHORT_TIMEOUTS })
      try {
        const writing = load(quorum)
        for (const server of quorum.servers) {
          await quorum.until(`${server.name} leads`, async () => {
            if ((await quorum.leader()) === server) return true
            // Consul must ignore the term.
            await sendTimeoutNow({ host: server.host, port: SERVER_PORT }, Number(await termOf(server)))
            return false
          })
          await writing.waitForWrites()
        }
        // When the leader dies, a Proconsul server must get pre-votes from both kinds.
        for (const server of quorum.servers) {
          if ((await quorum.leader()) !== server) continue
          await server.kill()
          await quorum.leader()
          await writing.waitForWrites()
          server.start()
          await quorum.until('it is back', async () => (await server.ask('GET', '/v1/status/leader')).body.length > 5)
        }
        const leaving = await quorum.leader()
        await leaving.leave()
        await quorum.until('another leads', async () => (await quorum.leader()) !== leaving)
        await writing.waitForWrites()
        await assertHasKeys(quorum, await writing.stop())
      } finally {
        await quorum.stop()
      }
      // Their output is complete now.
      assertNoUnknownMessages(quorum)
    })
  })
}

test('a paused follower resumes without deposing the leader', { timeout: 180_000 }, async () => {
  const quorum = await startQuorum(['ours', 'ours', 'ours'])
  try {
    for (let round = 0; round < ROUNDS; round++) {
      const leader = await quorum.leader()
      const term = await termOf(leader)
      const [follower] = quorum.servers.filter((server) => server !== leader) as [QuorumServer]
      follower.signal('SIGSTOP')
      await new Promise((done) => setTimeout(done, STOPPED_MS))
      follower.signal('SIGCONT')
      await quorum.until('the follower has what was written after it', async () => {
        await leader.ask('PUT', '/v1/kv/after', String(round), RESPONSE_TIMEOUT_MS)
        const { body } = await follower.ask('GET', '/v1/kv/after?raw&stale', undefined, RESPONSE_TIMEOUT_MS)
        return body === String(round)
      })
      assert.equal(await quorum.leader(), leader)
      assert.equal(await termOf(follower), term)
    }
  } finally {
    await quorum.stop()
  }
})
