/** Tests what a leader writes to initialize ACLs, and how it adapts as older servers join and leave. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { MANAGEMENT_POLICY_ID } from '../../../model/acl/acl.ts'
import type { Command } from '../../../model/command.ts'
import { AclInitDuty } from './acl.ts'

const SECRET = '11111111-1111-1111-1111-111111111111'

function setup(datacenter = 'dc1') {
  const store = makeStore(memoryRows())
  const written: string[] = []
  const cluster = { older: undefined as string | undefined, newer: true }
  let index = 0
  const init = new AclInitDuty({
    config: { acl: { enabled: true, initialManagement: SECRET } as never, datacenter, primaryDatacenter: 'dc1' },
    host: {
      date: () => 0,
      random: { float: () => 0.5, bytes: (n: number) => new Uint8Array(n).fill(++index) } as never,
    },
    store,
    replica: {
      async propose(command: Command) {
        written.push(command.type)
        const { result } = store.apply(++index, command)
        return { index, result }
      },
    } as never,
    olderServer: () => cluster.older,
    newerServer: () => cluster.newer,
    knowsPrimary: () => false,
    log: silentLog,
  })
  const rules = () => store.read((txn) => txn.get('acl-policies', MANAGEMENT_POLICY_ID))?.Rules ?? ''
  const settle = () => new Promise<void>((done) => setImmediate(done))
  return { init, written: () => written.splice(0), cluster, rules, settle }
}

suite('ACL initialization', () => {
  test('runs once, but replaces the server token at each election', async () => {
    const { init, written } = setup()
    await init.prepare()
    assert.deepEqual(written(), ['ACLPolicySet', 'ACLPolicySet', 'ACLBootstrap', 'ACLTokenSet', 'SystemMetadata'])
    await init.prepare()
    assert.deepEqual(written(), ['SystemMetadata'])
  })

  test('writes no server token unless a Consul server needs it', async () => {
    const { init, written, cluster } = setup()
    cluster.newer = false
    await init.prepare()
    assert.deepEqual(written(), ['ACLPolicySet', 'ACLPolicySet', 'ACLBootstrap', 'ACLTokenSet'])
  })

  test('writes only the server token in a secondary datacenter', async () => {
    const { init, written } = setup('dc2')
    await init.prepare()
    assert.deepEqual(written(), ['SystemMetadata'])
  })

  test('writes only what the oldest server can read, while it is a member', async () => {
    const { init, written, cluster, rules, settle } = setup()
    cluster.older = 'an-old-one'
    await init.prepare()
    assert.ok(!written().includes('SystemMetadata'))
    assert.doesNotMatch(rules(), /mesh/)
    cluster.older = undefined
    init.recheck()
    await settle()
    assert.deepEqual(written(), [])
    init.start()
    init.recheck()
    await settle()
    assert.match(rules(), /mesh/)
    assert.deepEqual(written(), ['ACLPolicySet', 'SystemMetadata'])
    cluster.older = 'another'
    init.recheck()
    await settle()
    assert.doesNotMatch(rules(), /mesh/)
  })
})
