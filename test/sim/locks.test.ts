/**
 * Whatever keeps the watch of a lock from returning, an unmodified client stops before the next holder starts. The
 * session is destroyed as the fault begins, which is the worst case. Partitions and elections are in liveness.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import type { Machine } from './agents/machine.ts'
import { LockClient, type LockStyle } from './liveness/lock-client.ts'

class Site extends Datacenter {
  readonly remote: Machine
  leading!: Machine
  following!: Machine

  constructor() {
    super(3, { shared: { primary_datacenter: 'dc1', connect: { enabled: false } } })
    const wan = { datacenter: 'dc2', retry_join: [], retry_join_wan: ['192.0.2.1'], retry_interval_wan: '1s' }
    const acl = { enabled: true, default_policy: 'deny', tokens: { agent: ROOT, replication: ROOT, default: ROOT } }
    this.remote = this.add('dc2', { server: true, bootstrap_expect: 1, acl, ...wan })
  }

  /** @returns the function that ends the fault */
  cut(near: Machine, far: Machine[], effect: object = { loss: 1 }): () => void {
    const faults = [
      { from: [near], to: far, ...effect },
      { from: far, to: [near], ...effect },
    ]
    for (const fault of faults) this.network.faults.add(fault)
    return () => faults.map((fault) => this.network.faults.delete(fault))
  }
}

interface Case extends LockStyle {
  at(dc: Site): Machine
  /** The watch is then on its way again, and not waiting at the leader. */
  wakesWatch?: boolean
  /** @returns the function that ends it */
  fault(dc: Site): () => unknown
}

const CASES: Record<string, Case> = {
  'the agent reaches no server port': {
    at: (dc) => dc.client,
    fault: (dc) => dc.cut(dc.client, dc.servers, { loss: 1, port: 8300 }),
  },
  'the same for a semaphore': {
    at: (dc) => dc.client,
    isSemaphore: true,
    fault: (dc) => dc.cut(dc.client, dc.servers, { loss: 1, port: 8300 }),
  },
  'the servers refuse the agent': {
    at: (dc) => dc.client,
    fault: (dc) => dc.cut(dc.client, dc.servers, { rejects: true, port: 8300 }),
  },
  'the watch queues at a follower': {
    at: (dc) => dc.following,
    wakesWatch: true,
    fault: (dc) => dc.following.congest('admission'),
  },
  'the watch queues at the agent': {
    at: (dc) => dc.client,
    wakesWatch: true,
    fault: (dc) => dc.client.congest('admission'),
  },
  'the holder is in another datacenter': {
    at: (dc) => dc.remote,
    datacenter: 'dc1',
    fault: (dc) => dc.cut(dc.remote, dc.servers),
  },
  'the holder’s server restarts, and is cut off': {
    at: (dc) => dc.following,
    fault(dc) {
      dc.following.crash()
      dc.world.after(3500, () => void dc.following.start())
      return dc.cut(dc.following, dc.servers)
    },
  },
}

test('a holder stops before the next one starts', () =>
  runIn(new Site(), async (dc) => {
    await dc.json('PUT /v1/catalog/register', { Node: 'n', Address: '10.0.0.1' })
    await dc.until(
      'dc2 reaches dc1',
      async () => (await dc.send('PUT /v1/kv/a?dc=dc1', '', { at: dc.remote })) === '200 true',
    )
    const overlaps: string[] = []
    for (const [name, { at, fault, wakesWatch, ...style }] of Object.entries(CASES)) {
      dc.leading = await dc.leader()
      dc.following = dc.servers.find((server) => server !== dc.leading)!
      const atLeader = (request: string, body: object | string = '') => dc.send(request, body, { at: dc.leading })
      const session = async (): Promise<string> =>
        JSON.parse((await atLeader('PUT /v1/session/create', { Node: 'n', NodeChecks: [] })).slice(4)).ID
      const [first, second] = [await session(), await session()]
      const holder = new LockClient(dc, at(dc), first, style)
      await holder.acquire()
      const stop = { at: Number.POSITIVE_INFINITY, why: '' }
      void holder.monitor().then((why) => Object.assign(stop, { at: dc.world.now, why }))
      await dc.sleep(17_000)
      assert.equal(stop.why, '', `${name}: the lock is lost without a fault`)

      const heal = fault(dc)
      if (wakesWatch) await atLeader('PUT /v1/kv/lock', 'changed')
      await atLeader(`PUT /v1/session/destroy/${first}`)
      await new LockClient(dc, dc.leading, second, style).acquire()
      if (stop.at >= dc.world.now) overlaps.push(name)
      heal()
      await dc.until(`${name}: the holder stops`, () => stop.why !== '')
      await atLeader('DELETE /v1/kv/lock?recurse')
      await dc.sleep(10_000)
      await dc.writable()
    }
    assert.deepEqual(overlaps, [])
  }))
