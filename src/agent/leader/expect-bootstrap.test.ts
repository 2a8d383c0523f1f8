/** Tests `bootstrap_expect`: the peer checks before bootstrapping, and unresponsive servers. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Log } from '../../base/logging/log.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import type { Configuration } from '../../core/raft/messages.ts'
import { makeExpectBootstrap } from './autopilot.ts'

const settled = () => new Promise<void>((done) => setImmediate(done))

function memberOf(n: number, status: SerfMember['status'] = 'alive'): SerfMember {
  const tags = { role: 'consul', dc: 'dc1', port: '8300', id: `id${n}`, raft_vsn: '3', expect: '3' }
  return { name: `s${n}`, addr: `10.0.0.${n}`, port: 8301, tags, status } as unknown as SerfMember
}

/** A server that expects three, with a manual clock and scripted peers. */
class Harness {
  now = 0
  lastIndex = 0
  members = [memberOf(1), memberOf(2), memberOf(3)]
  readonly bootstrapped: Configuration[] = []
  readonly lines: string[] = []
  /** The `Status.Peers` reply of each address. Calls to other addresses fail. */
  readonly peers = new Map<string, string[]>()
  readonly calls: string[] = []
  private timers: { at: number; run: () => void }[] = []
  readonly bootstrap = makeExpectBootstrap({
    config: { datacenter: 'dc1', bootstrapExpect: 3 },
    nodeId: 'id1',
    host: {
      now: () => this.now,
      wake: (at: number, run: () => void) => {
        const timer = { at, run }
        this.timers.push(timer)
        return () => {
          this.timers = this.timers.filter((other) => other !== timer)
        }
      },
    },
    replica: {
      status: () => ({ lastIndex: this.lastIndex }),
      start: (first: Configuration) => void this.bootstrapped.push(first),
    },
    pool: {
      call: async (address: string) => {
        this.calls.push(address)
        const peers = this.peers.get(address)
        if (peers === undefined) throw new Error('no answer')
        return peers
      },
    },
    members: () => this.members,
    log: this.log(),
  } as unknown as Parameters<typeof makeExpectBootstrap>[0])

  private log(): Log {
    const record = (message: string, fields?: Record<string, unknown>) =>
      void this.lines.push(`${message} ${String(fields?.retry_interval ?? fields?.server ?? '')}`.trim())
    return { info: record, error: record, warn: record, debug: record } as unknown as Log
  }

  /** Advances the clock by `ms`, running each timer at its time. */
  async wait(ms: number): Promise<void> {
    const until = this.now + ms
    await settled()
    for (;;) {
      const next = this.timers.toSorted((a, b) => a.at - b.at)[0]
      if (next === undefined || next.at > until) break
      this.timers = this.timers.filter((other) => other !== next)
      this.now = next.at
      next.run()
      await settled()
    }
    this.now = until
  }

  get idle(): boolean {
    return this.timers.length === 0
  }
}

const ADDRESSES = ['10.0.0.1:8300', '10.0.0.2:8300', '10.0.0.3:8300']

suite('bootstrap_expect', () => {
  test('bootstraps immediately if the other servers have no peers', async () => {
    const harness = new Harness()
    for (const address of ADDRESSES) harness.peers.set(address, [])
    harness.bootstrap.recheck()
    await harness.wait(0)
    assert.deepEqual(harness.calls, ADDRESSES.slice(1), 'a server must not query itself')
    assert.deepEqual(
      harness.bootstrapped.map(({ servers }) => servers.map(({ address }) => address)),
      [ADDRESSES],
    )
    harness.bootstrap.recheck()
    await harness.wait(100_000)
    assert.equal(harness.bootstrapped.length, 1)
  })

  test('waits until the expected number of servers has joined', async () => {
    const harness = new Harness()
    harness.members.pop()
    harness.bootstrap.recheck()
    await harness.wait(100_000)
    assert.deepEqual([harness.calls, harness.bootstrapped], [[], []])
    harness.members.push(memberOf(3))
    for (const address of ADDRESSES) harness.peers.set(address, [])
    harness.bootstrap.recheck()
    await harness.wait(0)
    assert.equal(harness.bootstrapped.length, 1)
  })

  test('retries an unresponsive server six times with backoff, then bootstraps with it anyway', async () => {
    const harness = new Harness()
    harness.members[2] = memberOf(3, 'failed')
    harness.peers.set(ADDRESSES[1]!, [])
    harness.bootstrap.recheck()
    await harness.wait(62_999)
    assert.deepEqual(
      harness.lines,
      [1, 2, 4, 8, 16, 32].map((s) => `Failed to confirm peer status for server (will retry). ${s}s`),
    )
    assert.equal(harness.bootstrapped.length, 0)
    assert.equal(
      harness.calls.filter((address) => address === ADDRESSES[1]).length,
      1,
      'a server that responded is not queried again',
    )
    await harness.wait(1)
    assert.deepEqual(
      harness.bootstrapped[0]?.servers.map(({ address }) => address),
      ADDRESSES,
    )
  })

  test('does not bootstrap if a server reports peers, even on a retry', async () => {
    const harness = new Harness()
    harness.peers.set(ADDRESSES[1]!, [])
    harness.bootstrap.recheck()
    await harness.wait(2_500)
    harness.peers.set(ADDRESSES[2]!, ['10.0.0.9:8300'])
    await harness.wait(200_000)
    assert.equal(harness.lines.at(-1), 'Existing Raft peers reported by server, disabling bootstrap mode s3')
    assert.equal(harness.bootstrapped.length, 0)
    assert(harness.idle)
  })

  test("does not bootstrap if a leader's entries arrived while waiting", async () => {
    const harness = new Harness()
    harness.peers.set(ADDRESSES[1]!, [])
    harness.bootstrap.recheck()
    await harness.wait(2_500)
    harness.lastIndex = 7
    await harness.wait(200_000)
    assert.equal(harness.bootstrapped.length, 0)
  })

  test('stopping cancels all timers', async () => {
    const harness = new Harness()
    harness.bootstrap.recheck()
    await harness.wait(10)
    assert(!harness.idle)
    harness.bootstrap.stop()
    await harness.wait(200_000)
    assert(harness.idle)
    assert.equal(harness.bootstrapped.length, 0)
  })
})

test('the last server counts if it joins in the same tick as another member', async () => {
  const harness = new Harness()
  harness.peers.set('10.0.0.2:8300', []).set('10.0.0.3:8300', [])
  const last = harness.members.pop()!
  harness.bootstrap.recheck()
  harness.members.push(last)
  harness.bootstrap.recheck()
  await harness.wait(0)
  assert.equal(harness.bootstrapped.length, 1)
})
