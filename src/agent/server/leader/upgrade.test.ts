/** Tests when the leader enables virtual IPs and migrates intentions, and that no intention is lost. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { intentions } from '../../../core/store/mesh/intention.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { Command } from '../../../model/command.ts'
import { type Intention, NO_INTENTION } from '../../../model/mesh/intention.ts'
import { makeUpgrade } from './upgrade.ts'

function setup({ primary = true, enabled = true } = {}) {
  const cluster = makeCluster()
  const { store, apply, call } = cluster
  const world = { older: undefined as string | undefined, primaryMigrated: false }
  const written: string[] = []
  /** Concurrent writes, run between the serialized batches. */
  const others: (() => void)[] = []
  const upgrade = makeUpgrade({
    config: { datacenter: 'dc1', primaryDatacenter: primary ? 'dc1' : 'dc0', connect: { enabled } },
    host: withScheduler({ now: () => 0, wake: () => () => {}, soon: (run) => void setImmediate(run) }),
    store,
    async propose(command: Command, accessor?: string) {
      assert.equal(accessor, undefined, 'no token has made this write')
      written.push(command.type)
      return apply(command)
    },
    async serialize(run) {
      others.shift()?.()
      return run()
    },
    blockingServer: () => world.older,
    primaryMigrated: () => world.primaryMigrated,
    log: silentLog,
  })
  const row = (SourceName: string, DestinationName: string, overrides: Partial<Intention> = {}) =>
    call('Intention.Apply', {
      Op: 'create',
      Intention: { ...NO_INTENTION, SourceName, DestinationName, SourceType: 'consul', Action: 'allow', ...overrides },
    }) as string
  return {
    ...cluster,
    upgrade,
    world,
    others,
    row,
    written: () => written.splice(0),
    /** Lists the intentions, marking legacy rows. */
    all: () =>
      store.read((txn) =>
        intentions(txn)
          .Intentions.map(
            ({ SourceName, DestinationName, fromEntry }) =>
              `${SourceName}>${DestinationName}${fromEntry === true ? '' : ' row'}`,
          )
          .sort(),
      ),
    async settle() {
      for (let tick = 0; tick < 20; tick++) await new Promise<void>((done) => setImmediate(done))
    },
  }
}

suite('the state upgrade to Consul 1.16', () => {
  test('completes immediately in a new datacenter, and only once', async () => {
    const { upgrade, written, settle } = setup()
    await upgrade.prepare()
    assert.deepEqual(written(), ['SystemMetadata', 'SystemMetadata', 'Intention'])
    upgrade.start()
    await settle()
    await upgrade.prepare()
    assert.deepEqual(written(), [])
  })

  test('keeps every intention and its ID, including those written meanwhile', async () => {
    const { upgrade, others, row, all, settle, store } = setup()
    const ids = Array.from({ length: 100 }, (_, n) => row('api', `db-${n}`))
    row('web', 'db-0', { Description: 'why', Meta: { by: 'me' } })
    row('*', '*', { Action: 'deny' })
    others.push(
      () => {},
      () => void row('late', 'db-0'),
      () => void row('late', 'new'),
    )
    await upgrade.prepare()
    upgrade.start()
    await settle()
    const names = all()
    assert.equal(names.length, 104)
    assert.deepEqual(
      names.filter((name) => name.endsWith('row')),
      [],
    )
    const found = store.read((txn) => intentions(txn).Intentions)
    assert.ok(ids.every((id) => found.some(({ ID, SourceName }) => ID === id && SourceName === 'api')))
    const web = found.find(({ SourceName }) => SourceName === 'web')!
    assert.deepEqual([web.Description, web.Meta], ['why', { by: 'me' }])
  })

  test('waits while there is an older server', async () => {
    const { upgrade, world, row, all, written, settle } = setup()
    world.older = 'old'
    row('api', 'db')
    await upgrade.prepare()
    upgrade.start()
    await settle()
    assert.deepEqual([all(), written()], [['api>db row'], []])
    world.older = undefined
    upgrade.recheck()
    await settle()
    assert.deepEqual([all(), written()], [['api>db'], ['SystemMetadata', 'SystemMetadata', 'ConfigEntry', 'Intention']])
  })

  test('assigns virtual IPs to existing mesh instances', async () => {
    const { call, upgrade, settle, store } = setup()
    const proxy = { ...aService({}).Proxy, DestinationServiceName: 'web' }
    for (const Service of [
      aService({ ID: 'web', Service: 'web', Port: 80 }),
      aService({ ID: 'p', Service: 'web-sidecar-proxy', Port: 81, Kind: 'connect-proxy', Proxy: proxy }),
    ]) {
      call('Catalog.Register', aRegistration({ Node: 'n1', Service }))
    }
    await upgrade.prepare()
    upgrade.start()
    await settle()
    const tagged = store.read((txn) => [...txn.prefix('services', '')].map(({ Service }) => Service.TaggedAddresses))
    assert.deepEqual(tagged, [{ 'consul-virtual': { Address: '240.0.0.1', Port: 81 } }, null])
  })

  test("waits for the primary's migration in a secondary datacenter", async () => {
    const { upgrade, world, written, settle } = setup({ primary: false })
    await upgrade.prepare()
    upgrade.start()
    await settle()
    assert.deepEqual(written(), ['SystemMetadata', 'SystemMetadata'])
    world.primaryMigrated = true
    upgrade.recheck()
    await settle()
    assert.deepEqual(written(), ['Intention'])
  })

  test('does nothing if Connect is disabled', async () => {
    const { upgrade, written, settle } = setup({ enabled: false })
    await upgrade.prepare()
    upgrade.start()
    await settle()
    assert.deepEqual(written(), [])
  })
})
