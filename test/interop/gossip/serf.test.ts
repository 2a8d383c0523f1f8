/**
 * Tests Proconsul's pools against HashiCorp's Serf agent (Debian package `serf`), with and without encryption: joins,
 * events and queries in both directions, tags, keys, failures, leaves, and rejoin after a restart. Skipped if Serf is
 * not installed.
 */

import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, suite, test } from 'node:test'
import { type GossipPool, openPool } from '../../../src/agent/network/gossip/gossip.ts'
import { makeLog } from '../../../src/base/logging/log.ts'
import { LAN } from '../../../src/core/gossip/config.ts'
import { nodeHost } from '../../../src/host/node.ts'
import { installed, needs } from '../../support/programs.ts'

const SERF = installed('serf', 'usr/bin/serf')
const PORT = 25_310
const WAIT_MS = 60_000
const POLL_MS = 50
const KEY = '0123456789abcdef'

interface SerfAgent {
  name: string
  address: string
  folder: string
  output(): string
  ask(command: string, ...rest: string[]): Promise<string>
  kill(signal: NodeJS.Signals): Promise<void>
}

const processes = new Set<SerfAgent>()
const pools = new Set<GossipPool>()
/** A random subnet, so that concurrent test processes do not collide. */
const NETWORK = `127.${randomInt(20, 250)}.${randomInt(1, 250)}`
let nextHost = 1

async function startSerf(name: string, extra: string[] = [], from?: SerfAgent): Promise<SerfAgent> {
  const address = from?.address ?? `${NETWORK}.${nextHost++}:${PORT}`
  const rpc = address.replace(String(PORT), String(PORT + 1))
  const folder = from?.folder ?? mkdtempSync(join(tmpdir(), 'proconsul-serf-'))
  const handler = 'user=echo EVENT $SERF_USER_EVENT $(cat) >&2'
  const queryHandler = 'query:hello=echo -n "hi from $SERF_SELF_NAME"'
  const args = ['agent', `-node=${name}`, `-bind=${address}`, `-rpc-addr=${rpc}`, '-log-level=debug']
  args.push(
    `-event-handler=${handler}`,
    `-event-handler=${queryHandler}`,
    `-snapshot=${join(folder, 'snapshot')}`,
    ...extra,
  )
  const child: ChildProcess = spawn(SERF!, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  for (const stream of [child.stdout!, child.stderr!])
    stream.on('data', (data) => {
      output += data
    })
  const exited = new Promise<void>((done) => child.once('close', () => done()))
  const agent: SerfAgent = {
    name,
    address,
    folder,
    output: () => output,
    ask: (command, ...rest) => run([command, `-rpc-addr=${rpc}`, ...rest]),
    async kill(signal) {
      if (child.exitCode === null && child.signalCode === null) child.kill(signal)
      await exited
      processes.delete(agent)
    },
  }
  processes.add(agent)
  await eventually(`${name} to answer`, async () => (await agent.ask('members')).includes(name))
  return agent
}

function run(args: string[]): Promise<string> {
  return new Promise((done, fail) => {
    execFile(SERF!, args, (error, out) => (error === null ? done(out) : fail(error)))
  })
}

/** Polls until the condition is true, for up to a minute. */
async function eventually(what: string, condition: () => Promise<boolean> | boolean): Promise<void> {
  const until = Date.now() + WAIT_MS
  for (;;) {
    if (await Promise.resolve(condition()).catch(() => false)) return
    if (Date.now() > until) {
      const line = [...processes].map(({ name, output }) => `--- ${name}\n${output().slice(-2000)}`)
      assert.fail(`timed out waiting for ${what}\n${line.join('\n')}`)
    }
    await new Promise((done) => setTimeout(done, POLL_MS))
  }
}

interface OurPool {
  name: string
  address: string
  pool: GossipPool
  events: string[]
  stop(): Promise<void>
}

async function startPool(name: string, keys: readonly Uint8Array[]): Promise<OurPool> {
  const host = `${NETWORK}.${nextHost++}`
  const events: string[] = []
  const pool = await openPool({
    host: nodeHost(
      makeLog(
        'agent',
        () => {},
        () => 'error',
      ),
    ),
    role: 'server',
    pool: 'lan',
    name,
    bind: { host, port: PORT },
    advertise: host,
    tags: { flavour: 'proconsul' },
    memberlist: LAN,
    keyring: { keys, save: async () => {} },
    verifyIncoming: true,
    verifyOutgoing: true,
    rejectionReason: () => undefined,
    onMember: (event, member) => events.push(`${event} ${member.name}`),
    onUserEvent: (event, payload) => events.push(`event ${event} ${Buffer.from(payload ?? []).toString()}`),
    onQuery: (_name, _payload, respond) => respond(Buffer.from(`hello from ${name}`)),
  })
  pools.add(pool)
  return {
    name,
    address: `${host}:${PORT}`,
    pool,
    events,
    async stop() {
      pools.delete(pool)
      await pool.stop()
    },
  }
}

async function stopAll(): Promise<void> {
  await Promise.all([...processes].map((agent) => agent.kill('SIGKILL')))
  await Promise.all([...pools].map((pool) => pool.stop()))
  pools.clear()
}

async function statuses(agent: SerfAgent): Promise<Record<string, string>> {
  const { members } = JSON.parse(await agent.ask('members', '-format=json')) as {
    members: { name: string; status: string }[]
  }
  return Object.fromEntries(members.map(({ name, status }) => [name, status]))
}

const base64 = (key: Uint8Array) => Buffer.from(key).toString('base64')

suite('gossip pool with the Serf agent', { skip: SERF === undefined && needs('serf') }, () => {
  afterEach(stopAll)

  for (const encrypted of [false, true]) {
    test(`members join, send events and queries, fail, leave and rejoin${encrypted ? ', encrypted' : ''}`, async () => {
      const keys = encrypted ? [Buffer.from(KEY)] : []
      const flags = encrypted ? [`-encrypt=${base64(keys[0]!)}`] : []
      const [a, b] = [await startPool('a', keys), await startPool('b', keys)]
      // One Serf agent joins Proconsul, and Proconsul joins the other.
      const first = await startSerf('first', [...flags, `-join=${a.address}`])
      const second = await startSerf('second', [...flags, '-tag=flavour=serf'])
      assert.equal(await b.pool.join([second.address, first.address]), 2)
      const names = ['a', 'b', 'first', 'second']
      const expected = Object.fromEntries(names.map((name) => [name, 'alive']))
      for (const agent of [first, second]) {
        await eventually(`${agent.name} to see all`, async () => {
          assert.deepEqual(await statuses(agent), expected)
          return true
        })
      }
      for (const { pool } of [a, b]) {
        await eventually('us to see all', () => names.every((name) => pool.serf.member(name)?.status === 'alive'))
      }
      assert.deepEqual(a.pool.serf.member('second')?.tags, { flavour: 'serf' })
      assert.match(await first.ask('members', '-tag=flavour=proconsul'), /^a .*\nb .*\n$|^b .*\na .*\n$/)

      await a.pool.fire('from-ours', Buffer.from('some words'), false)
      await first.ask('event', 'from-theirs', 'more words')
      for (const agent of [first, second]) {
        for (const line of ['EVENT from-ours some words', 'EVENT from-theirs more words']) {
          await eventually(`${agent.name} to hear "${line}"`, () => agent.output().includes(line))
        }
      }
      for (const { events } of [a, b]) {
        await eventually('us to hear both', () =>
          ['event from-ours some words', 'event from-theirs more words'].every((line) => events.includes(line)),
        )
      }

      // Queries in both directions. They are gossiped, so a member may occasionally miss one: retry.
      await eventually('all to answer us', async () => {
        const answers = await b.pool.query({
          name: 'hello',
          payload: null,
          wantAcks: true,
          relayFactor: 1,
          timeoutMs: 2000,
        })
        const line = Object.fromEntries(
          [...answers.responses].map(([name, bytes]) => [name, String(bytes && Buffer.from(bytes))]),
        )
        assert.deepEqual(line, {
          a: 'hello from a',
          b: 'hello from b',
          first: 'hi from first',
          second: 'hi from second',
        })
        assert.deepEqual(answers.acks.sort(), names)
        return true
      })
      await eventually('one to answer by its tag', async () => {
        const filters = [{ kind: 'tag', tag: 'flavour', expr: '^se' } as const]
        const { responses } = await a.pool.query({ name: 'hello', payload: null, filters, timeoutMs: 1000 })
        return responses.size === 1 && responses.has('second')
      })
      await eventually('all to answer them', async () => {
        const output = await second.ask('query', '-timeout=2s', 'hello')
        return ["Response from 'a': hello from a", "Response from 'b': hello from b", 'Total Responses: 4'].every(
          (line) => output.includes(line),
        )
      })
      // Serf has a member's coordinate only after it has probed that member.
      await eventually('the coordinates', async () => /rtt: [\d.]+ ms/.test(await first.ask('rtt', 'a', 'second')))

      await a.pool.setTags({ flavour: 'changed' })
      await eventually('the new tag to arrive', async () => (await first.ask('members')).includes('flavour=changed'))

      if (encrypted) {
        const newKey = Buffer.alloc(32, 9)
        await eventually('all to have a new key', async () => {
          await first.ask('keys', `-install=${base64(newKey)}`)
          return true
        })
        await eventually('all to use it', async () => {
          await first.ask('keys', `-use=${base64(newKey)}`)
          return true
        })
        await eventually('all to drop the old one', async () => {
          const removed = await b.pool.keys({ operation: 'remove', key: base64(keys[0]!), relayFactor: 0 })
          return removed.error === ''
        })
        await eventually('all to tell of the new one alone', async () => {
          const listed = await b.pool.keys({ operation: 'list', key: '', relayFactor: 0 })
          assert.deepEqual(listed.keys, { [base64(newKey)]: 4 })
          return true
        })
      }

      // A leave of each implementation. Failure detection is slow and does not depend on encryption, so it is tested
      // only once.
      await second.ask('leave')
      await second.kill('SIGKILL')
      await eventually('us to see it leave', () => a.pool.serf.member('second')?.status === 'left')
      if (!encrypted) {
        // The witness joins first: Serf never learns of a member that is already suspect.
        const witness = await startSerf('witness', [...flags, `-join=${a.address}`])
        await eventually('the witness to see b', async () => (await statuses(witness)).b === 'alive')
        await Promise.all([b.stop(), first.kill('SIGKILL')])
        await eventually('them to see our death', async () => (await statuses(witness)).b === 'failed')
        await witness.ask('force-leave', 'b')
        await eventually('us to hear that it is given up', () => a.pool.serf.member('b')?.status === 'left')
        await eventually('us to see their death', () => a.pool.serf.member('first')?.status === 'failed')
        // Its snapshot makes it rejoin without a join address.
        await startSerf('first', flags, first)
        await eventually('it to come back', () => a.pool.serf.member('first')?.status === 'alive')
        await a.pool.leave()
        await eventually('them to see us leave', async () => (await statuses(witness)).a === 'left')
      }
      // No live member was ever marked as failed.
      const failed = a.events.filter((line) => line.startsWith('failed'))
      assert.deepEqual([...new Set(failed)].sort(), encrypted ? [] : ['failed b', 'failed first'])
      await stopAll()
    })
  }

  test("the snapshot file is compatible with Serf's", async () => {
    const { openSerfSnapshot } = await import('../../../src/agent/network/gossip/serf-snapshot.ts')
    const { openDisk } = await import('../../../src/host/disk/disk.ts')
    const log = makeLog(
      'agent',
      () => {},
      () => 'error',
    )
    const keeper = await startPool('keeper', [])
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-serf-'))
    const disk = await openDisk(folder, log)
    const { host } = { host: nodeHost(log) }
    const ourFile = await openSerfSnapshot({ pool: 'lan', disk, host, rejoinAfterLeave: false, log })
    ourFile.onMember('join', { ...keeper.pool.serf.member('keeper')!, name: 'keeper' })
    ourFile.onClocks({ member: 7, event: 3, query: 2 })
    await ourFile.stop()
    // Serf reads Proconsul's file and rejoins the member listed in it.
    const reader = await startSerf('reader', [`-snapshot=${join(folder, 'serf', 'local.snapshot')}`])
    await eventually('Serf to follow our file', () => keeper.pool.serf.member('reader')?.status === 'alive')
    await eventually('Serf to say whose word it followed', () =>
      reader.output().includes('Re-joined to previously known node: keeper'),
    )
    await reader.ask('leave')
    await reader.kill('SIGKILL')
    // Proconsul reads the file as Serf has updated it, including the leave.
    const reopened = await openSerfSnapshot({ pool: 'lan', disk, host, rejoinAfterLeave: true, log })
    assert.ok(reopened.previous.some(({ name, address }) => name === 'keeper' && address === keeper.address))
    assert.ok(reopened.clocks.member >= 7)
    assert.deepEqual((await openSerfSnapshot({ pool: 'lan', disk, host, rejoinAfterLeave: false, log })).previous, [])
    await disk.close()
    rmSync(folder, { recursive: true, force: true })
    await stopAll()
  })
})
