/** Tests what a leader writes to initialize ACLs, and how it adapts as older servers join and leave. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import { MANAGEMENT_POLICY_ID } from '../../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { FIRST_TOKEN_COPY } from '../../../model/cluster/system-metadata.ts'
import type { Command } from '../../../model/command.ts'
import { AclInitDuty } from './acl.ts'

const SECRET = '11111111-1111-1111-1111-111111111111'

function setup(datacenter = 'dc1', tokenReplication = false) {
  const store = makeStore(memoryRows())
  const written: string[] = []
  const cluster = { older: undefined as string | undefined, newer: true }
  let index = 0
  const init = new AclInitDuty({
    config: {
      acl: { enabled: true, initialManagement: SECRET, tokenReplication } as never,
      datacenter,
      primaryDatacenter: 'dc1',
    },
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
  return { init, store, written: () => written.splice(0), cluster, rules, settle }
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

  test('marks the first copy only in a secondary that replicates tokens and has had none', async () => {
    async function isMarked({ init, store }: ReturnType<typeof setup>) {
      await init.prepare()
      return store.read((txn) => systemMetadata(txn, FIRST_TOKEN_COPY)) !== undefined
    }
    const [withTokens, withOlderServer] = [setup('dc2', true), setup('dc2', true)]
    const body = { Tokens: [{ ...EMPTY_TOKEN, AccessorID: SECRET, SecretID: SECRET }] } as never
    withTokens.store.apply(1, { type: 'ACLTokenSet', body })
    withOlderServer.cluster.older = 'an-old-one'
    const clusters = [setup('dc2', true), setup('dc2'), setup('dc1', true), withTokens, withOlderServer]
    assert.deepEqual(await Promise.all(clusters.map(isMarked)), [true, false, false, false, false])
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
