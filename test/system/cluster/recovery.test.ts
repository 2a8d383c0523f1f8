/**
 * Disaster recovery with real processes and disks: permanent loss of quorum, damaged logs, and all servers down at
 * once.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { corruptLog } from '../../support/corrupt-log.ts'
import { type AgentProcess, freePorts, type Ports, runCommand, startAgentProcess } from '../../support/process.ts'

const WAIT_MS = 60_000

/** Three servers configured to join each other. `start` starts one on its existing data directory. */
async function threeServers(settings: Record<string, unknown> = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-recovery-'))
  const ports: Ports[] = await Promise.all([freePorts(), freePorts(), freePorts()])
  const file = join(folder, 'settings.json')
  // Autopilot would remove a server whose restart is slow, and add it back as a nonvoter that cannot make a quorum.
  const autopilot = { cleanup_dead_servers: false }
  writeFileSync(file, JSON.stringify({ autopilot, ...settings }))
  const agents: (AgentProcess | undefined)[] = []
  const dataDir = (n: number) => join(folder, String(n))
  return {
    agents,
    ports,
    dataDir,
    async start(n: number) {
      const joins = ports.map(({ serfLan }) => `-retry-join=127.0.0.1:${serfLan}`)
      const args = ['-server', '-bind=127.0.0.1', `-node=s${n}`, `-data-dir=${dataDir(n)}`, `-config-file=${file}`]
      agents[n] = await startAgentProcess([...args, '-bootstrap-expect=3', '-retry-interval=1s', ...joins], {
        ports: ports[n]!,
        wait: false,
      })
      return agents[n]
    },
    async until(what: string, condition: () => Promise<boolean>) {
      const end = Date.now() + WAIT_MS
      while (!(await condition().catch(() => false))) {
        if (Date.now() > end) {
          throw new Error(
            `timed out waiting for: ${what}\n${agents.map((each) => each?.output().slice(-3000)).join('\n')}`,
          )
        }
        await new Promise((done) => setTimeout(done, 30))
      }
    },
    async kill(n: number) {
      await agents[n]?.kill()
      agents[n] = undefined
    },
    async end() {
      await Promise.all(agents.map((agent) => agent?.kill()))
      rmSync(folder, { recursive: true, force: true })
    },
  }
}

const storedAt = async (agent: AgentProcess, key: string) => (await agent.http('GET', `/v1/kv/${key}?raw`)).body

test('recovers after all servers were down, then as a single server with peers.json', {
  timeout: 400_000,
}, async () => {
  const cluster = await threeServers({ autopilot: { server_stabilization_time: '10ms' } })
  const { agents, ports, dataDir, start, until, kill } = cluster
  try {
    for (const n of [0, 1, 2]) await start(n)
    await until('a leader', async () => (await agents[0]!.http('PUT', '/v1/kv/a', 'before')).status === 200)
    assert.ok(existsSync(join(dataDir(0), 'raft', 'peers.info')))
    for (const n of [0, 1, 2]) await kill(n)

    for (const n of [0, 1, 2]) await start(n)
    await until('the same cluster again', async () => (await storedAt(agents[2]!, 'a')) === 'before')
    await until('it takes writes', async () => (await agents[1]!.http('PUT', '/v1/kv/b', 'after')).status === 200)
    for (const n of [0, 1, 2]) await kill(n)

    const id = readFileSync(join(dataDir(1), 'node-id'), 'utf8').trim()
    const peers = join(dataDir(1), 'raft', 'peers.json')
    writeFileSync(peers, '[{"id": 5}]')
    const misconfigured = await start(1)
    assert.equal(await misconfigured!.exited, 1)
    assert.match(misconfigured!.output(), /recovery failed to parse peers.json/)
    assert.ok(existsSync(peers), 'an invalid peers.json is left in place')

    writeFileSync(peers, JSON.stringify([{ id, address: `127.0.0.1:${ports[1]!.server}`, non_voter: false }]))
    await start(1)
    await until('it leads alone', async () => (await storedAt(agents[1]!, 'b')) === 'after')
    assert.ok(!existsSync(peers), 'peers.json is removed after recovery')
    await agents[1]!.printed(/deleted peers.json file after successful recovery/)
    const { body } = await agents[1]!.http('GET', '/v1/operator/raft/configuration')
    assert.deepEqual(
      JSON.parse(body).Servers.map(({ Node, Leader }: { Node: string; Leader: boolean }) => [Node, Leader]),
      [['s1', true]],
    )

    // A server that lost its disk rejoins with its old name and a new ID.
    rmSync(dataDir(2), { recursive: true })
    await start(2)
    await until('the newcomer votes', async () => {
      const { body: listed } = await agents[1]!.http('GET', '/v1/operator/raft/configuration')
      const servers = JSON.parse(listed).Servers as { Node: string; Voter: boolean }[]
      return servers.some(({ Node, Voter }) => Node === 's2' && Voter)
    })
    await until('it serves the stored value', async () => (await storedAt(agents[2]!, 'a')) === 'before')
  } finally {
    await cluster.end()
  }
})

test('a follower with a damaged log recovers it from the leader', { timeout: 180_000 }, async () => {
  const cluster = await threeServers()
  const { agents, dataDir, start, until, kill } = cluster
  try {
    for (const n of [0, 1, 2]) await start(n)
    const put = async (key: string) => (await agents[0]!.http('PUT', `/v1/kv/${key}`, `value of ${key}`)).status === 200
    const ownCopy = async (key: string) => (await agents[2]!.http('GET', `/v1/kv/${key}?stale&raw`)).body
    await until('a leader', () => put('a'))
    for (const key of ['b', 'c', 'd']) assert.ok(await put(key))
    await until('all writes are replicated', async () => (await ownCopy('d')) === 'value of d')
    await kill(2)
    corruptLog(join(dataDir(2), 'raft', 'log'), 'value of b')
    await until('the other two have a leader', () => put('e'))
    await start(2)
    await agents[2]!.printed(
      /raft log entries were lost and must be replicated from the leader again: .*at byte \d+.* from=\d+ to=\d+/,
    )
    // With s0 killed, the quorum depends on this server's repaired log.
    await until('it has all', async () => (await ownCopy('e')) === 'value of e')
    await kill(0)
    await until(
      'the remaining two take writes',
      async () => (await agents[2]!.http('PUT', '/v1/kv/f', 'value of f')).status === 200,
    )
    await kill(2)
    await start(2)
    for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) {
      await until(`${key} is there`, async () => (await storedAt(agents[2]!, key)) === `value of ${key}`)
    }
    assert.doesNotMatch(agents[2]!.output(), /entries were lost/)
  } finally {
    await cluster.end()
  }
})

/** The oldest segment of a server's log that holds the text. */
function segmentWith(dataDir: string, text: string): string {
  const folder = join(dataDir, 'raft', 'log')
  const paths = readdirSync(folder)
    .sort()
    .map((name) => join(folder, name))
  return paths.find((path) => readFileSync(path).includes(text)) ?? assert.fail(`no segment holds "${text}"`)
}

test('a server that lost its newest or its first segment recovers from the leader', { timeout: 300_000 }, async () => {
  const cluster = await threeServers()
  const { agents, dataDir, start, until, kill } = cluster
  const put = (key: string, value = `value of ${key}`) =>
    until(`${key} is written`, async () => (await agents[0]!.http('PUT', `/v1/kv/${key}`, value)).status === 200)
  const replicated = (n: number, key: string) =>
    until(`s${n} has ${key}`, async () => (await agents[n]!.http('GET', `/v1/kv/${key}?stale`)).status === 200)
  try {
    for (const n of [0, 1, 2]) await start(n)
    await put('first')
    for (let n = 0; n < 5; n++) await put(`large/${n}`, 'x'.repeat(500_000))
    await replicated(1, 'large/4')
    await kill(1)
    await put('acknowledged')
    for (const n of [0, 2]) await kill(n)
    rmSync(segmentWith(dataDir(2), 'value of acknowledged'))

    // Only s0 still has the last write, so the other two must not elect a leader.
    for (const n of [1, 2]) await start(n)
    await agents[2]!.printed(/raft log entries were lost.*the segment is missing.* to=unknown/)
    await agents[2]!.printed(/rejecting vote request since our last (index|term) is greater/)
    await start(0)
    for (const n of [1, 2]) await replicated(n, 'acknowledged')

    await kill(2)
    rmSync(join(dataDir(2), 'raft', 'log', '0000000001.log'))
    await start(2)
    await agents[2]!.printed(/raft log entries were lost.*0000000001\.log.* from=1 /)
    for (const key of ['first', 'acknowledged']) await replicated(2, key)
    // The quorum needs its vote.
    await kill(1)
    await put('afterwards')
  } finally {
    await cluster.end()
  }
})

test('servers with Raft protocol 2 are identified by address', { timeout: 180_000 }, async () => {
  const cluster = await threeServers({ raft_protocol: 2 })
  const { agents, ports, dataDir, start, until, kill } = cluster
  try {
    for (const n of [0, 1, 2]) await start(n)
    await until('a leader', async () => (await agents[0]!.http('PUT', '/v1/kv/a', 'x')).status === 200)
    // Poll, because the leader learns each server's protocol version through gossip.
    await until('all are known by their addresses', async () => {
      const { body } = await agents[0]!.http('GET', '/v1/operator/raft/configuration')
      const listed = JSON.parse(body).Servers as Record<string, unknown>[]
      const matches = listed.map(
        ({ ID, Address, ProtocolVersion, Voter }) => ID === Address && ProtocolVersion === '2' && Voter,
      )
      return matches.length === 3 && matches.every((each) => each === true)
    })
    const health = await agents[0]!.http('GET', '/v1/operator/autopilot/health')
    assert.match(health.body, /all servers must have raft_protocol set to 3 or higher to use this endpoint/)
    for (const n of [0, 1, 2]) await kill(n)
    writeFileSync(join(dataDir(0), 'raft', 'peers.json'), JSON.stringify([`127.0.0.1:${ports[0]!.server}`]))
    await start(0)
    await until('it leads alone', async () => (await storedAt(agents[0]!, 'a')) === 'x')
  } finally {
    await cluster.end()
  }
})

test('a leaving leader leaves a working cluster of two, and a peer can be removed manually', {
  timeout: 180_000,
}, async () => {
  const cluster = await threeServers()
  const { agents, ports, start, until, kill } = cluster
  try {
    for (const n of [0, 1, 2]) await start(n)
    await until('a leader', async () => (await agents[0]!.http('PUT', '/v1/kv/a', 'x')).status === 200)
    const leaderAt = async (n: number) => {
      const { body } = await agents[n]!.http('GET', '/v1/status/leader')
      return ports.findIndex(({ server }) => body.includes(`:${server}"`))
    }
    let leader = -1
    await until('it is known', async () => {
      leader = await leaderAt(0)
      return leader >= 0
    })
    const [other, dead] = [0, 1, 2].filter((n) => n !== leader) as [number, number]
    const left = await runCommand(['leave', `-http-addr=127.0.0.1:${ports[leader]!.http}`])
    assert.equal(left.code, 0, left.stderr)
    const servers = async () =>
      JSON.parse((await agents[other]!.http('GET', '/v1/operator/raft/configuration')).body).Servers as unknown[]
    await until('two are left', async () => (await servers()).length === 2)
    await until('they take writes', async () => (await agents[other]!.http('PUT', '/v1/kv/b', 'y')).status === 200)

    let remaining = -1
    await until('one of them leads', async () => {
      remaining = await leaderAt(other)
      return remaining === other || remaining === dead
    })
    const removedIndex = remaining === dead ? other : dead
    const address = `127.0.0.1:${ports[removedIndex]!.server}`
    const removed = await runCommand([
      ...['operator', 'raft', 'remove-peer', `-address=${address}`],
      `-http-addr=127.0.0.1:${ports[remaining]!.http}`,
    ])
    assert.equal(removed.stdout, `Removed peer with address "${address}"\n`, removed.stderr)
    await kill(removedIndex)
    await until(
      'it takes writes alone',
      async () => (await agents[remaining]!.http('PUT', '/v1/kv/c', 'z')).status === 200,
    )
  } finally {
    await cluster.end()
  }
})
