/** When a leader gives services addresses and moves intentions, and that none is lost on the way. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../test/support/cluster.ts'
import { silentLog } from '../../base/log.ts'
import { intentions } from '../../core/store/mesh/intention.ts'
import type { Command } from '../../model/command.ts'
import { type Intention, NO_INTENTION } from '../../model/intention.ts'
import { makeUpgrade } from './upgrade.ts'

function stage({ primary = true, enabled = true } = {}) {
  const cluster = makeCluster()
  const { store, apply, call } = cluster
  const world = { older: undefined as string | undefined, primaryMigrated: false }
  const written: string[] = []
  /** Writes of others, let in between two turns. */
  const others: (() => void)[] = []
  const upgrade = makeUpgrade({
    config: { datacenter: 'dc1', primaryDatacenter: primary ? 'dc1' : 'dc0', connect: { enabled } },
    host: { now: () => 0, wake: () => () => {}, soon: (run) => void setImmediate(run) },
    store,
    async propose(command: Command) {
      written.push(command.type)
      return { result: apply(command).result }
    },
    async inTurn(run) {
      others.shift()?.()
      return run()
    },
    waitsFor: () => world.older,
    primaryMigrated: () => world.primaryMigrated,
    log: silentLog,
  })
  const row = (SourceName: string, DestinationName: string, more: Partial<Intention> = {}) =>
    call('Intention.Apply', {
      Op: 'create',
      Intention: { ...NO_INTENTION, SourceName, DestinationName, SourceType: 'consul', Action: 'allow', ...more },
    }) as string
  return {
    ...{ ...cluster, upgrade, world, others, row, written: () => written.splice(0) },
    /** Names, and whether each stands in an entry. */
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
      for (let turn = 0; turn < 20; turn++) await new Promise<void>((done) => setImmediate(done))
    },
  }
}

suite('a state that is brought up to Consul 1.16', () => {
  test('says in a new datacenter at once what holds from then on, and says it once', async () => {
    const { upgrade, written, settle } = stage()
    await upgrade.prepare()
    assert.deepEqual(written(), ['SystemMetadata', 'SystemMetadata', 'Intention'])
    upgrade.start()
    await settle()
    await upgrade.prepare()
    assert.deepEqual(written(), [])
  })

  test('keeps each intention with its ID, also those that are written meanwhile', async () => {
    const { upgrade, others, row, all, settle, store } = stage()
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

  test('waits as long as an older server needs the log', async () => {
    const { upgrade, world, row, all, written, settle } = stage()
    world.older = 'old'
    row('api', 'db')
    await upgrade.prepare()
    upgrade.start()
    await settle()
    assert.deepEqual([all(), written()], [['api>db row'], []])
    world.older = undefined
    upgrade.look()
    await settle()
    assert.deepEqual([all(), written()], [['api>db'], ['SystemMetadata', 'SystemMetadata', 'ConfigEntry', 'Intention']])
  })

  test('has addresses for what was in the mesh before', async () => {
    const { call, upgrade, settle, store } = stage()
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

  test('follows the primary in a secondary datacenter', async () => {
    const { upgrade, world, written, settle } = stage({ primary: false })
    await upgrade.prepare()
    upgrade.start()
    await settle()
    assert.deepEqual(written(), ['SystemMetadata', 'SystemMetadata'])
    world.primaryMigrated = true
    upgrade.look()
    await settle()
    assert.deepEqual(written(), ['Intention'])
  })

  test('stays as it is where the mesh is turned off', async () => {
    const { upgrade, written, settle } = stage({ enabled: false })
    await upgrade.prepare()
    upgrade.start()
    await settle()
    assert.deepEqual(written(), [])
  })
})
