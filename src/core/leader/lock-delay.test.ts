/** Lock delays by a manual clock: those that commits start, and those that a snapshot may hide. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { anEntry, aRegistration, aSession, makeCluster } from '../../../test/support/cluster.ts'
import { drain } from '../../base/slices.ts'
import { NANOS_PER_SECOND } from '../../base/text/units.ts'
import type { KVOp } from '../../model/kv/kv.ts'
import { copyState } from '../store/engine/copy.ts'
import { trackLockDelays } from './lock-delay.ts'

const MAX_MS = 60_000

function server({ leads = false } = {}) {
  const cluster = makeCluster()
  cluster.call('Catalog.Register', aRegistration({ Node: 'a' }))
  const delays = trackLockDelays(
    cluster.store,
    () => 0,
    () => leads,
  )
  const kv = (Op: KVOp, Key: string, Session = '') =>
    cluster.call('KVS.Apply', { Op, DirEnt: anEntry({ Key, Session }) })
  return {
    store: cluster.store,
    delays,
    kv,
    /** @returns the session */
    hold(key: string, seconds = 15, Behavior = 'release'): string {
      const Session = aSession({ Node: 'a', LockDelay: seconds * NANOS_PER_SECOND, Behavior })
      const id = cluster.call('Session.Apply', { Op: 'create', Session })
      assert.equal(kv('lock', key, id), true)
      return id
    },
    destroy: (ID: string) => cluster.call('Session.Apply', { Op: 'destroy', Session: aSession({ ID }) }),
    install({ store }: { store: typeof cluster.store }) {
      cluster.store.restore(store.applied, (to) => store.read((from) => drain(copyState(from, from.history(), to))))
    },
    lasts: (key: string, ms: number) =>
      assert.deepEqual(
        [ms - 1, ms].map((at) => delays.isDelayed(at, key)),
        [true, false],
        key,
      ),
  }
}

for (const behavior of ['release', 'delete']) {
  test(`a key is delayed after its session is destroyed (${behavior})`, () => {
    const { delays, hold, destroy, lasts } = server()
    const session = hold('k', 15, behavior)
    assert.equal(delays.isDelayed(0, 'k'), false)
    destroy(session)
    lasts('k', 15_000)
    assert.equal(delays.isDelayed(0, 'other'), false)
  })
}

test('the delay is capped at a minute, and neither a delay of zero nor a release starts one', () => {
  const { delays, kv, hold, destroy, lasts } = server()
  const sessions = [hold('long', 3600), hold('none', 0), hold('released')]
  kv('unlock', 'released', sessions[2])
  sessions.forEach(destroy)
  lasts('long', MAX_MS)
  assert.deepEqual([delays.isDelayed(0, 'none'), delays.isDelayed(0, 'released')], [false, false])
})

test('a restore keeps the running delays, and starts those of the holders that it ends', () => {
  const { delays, hold, destroy, install, lasts } = server()
  const earlier = server()
  for (const each of [earlier.hold, hold]) each('kept')
  destroy(hold('ended'))
  hold('dropped', 20)
  install(earlier)
  lasts('ended', 15_000)
  lasts('dropped', 20_000)
  assert.equal(delays.isDelayed(0, 'kept'), false)
})

test('a backup that is restored into a new cluster delays no key that was released in it', () => {
  const [lost, fresh] = [server(), server({ leads: true })]
  const session = lost.hold('k')
  lost.kv('unlock', 'k', session)
  lost.destroy(session)
  fresh.install(lost)
  assert.equal(fresh.delays.isDelayed(0, 'k'), false)
})

test('a snapshot delays the keys that may have lost their holder in the entries that it stands for', () => {
  const [leader, follower, restarted] = [server(), server(), server()]
  for (const { kv, hold } of [leader, follower]) kv('unlock', 'known', hold('known'))
  leader.kv('set', 'plain')
  leader.hold('held', 20)
  const releasing = leader.hold('released-last')
  leader.destroy(leader.hold('released'))
  leader.destroy(leader.hold('deleted', 15, 'delete'))
  leader.kv('unlock', 'released-last', releasing)
  follower.install(leader)
  for (const key of ['released', 'deleted']) follower.lasts(key, 20_000)
  for (const key of ['known', 'plain', 'held', 'released-last', 'new'])
    assert.equal(follower.delays.isDelayed(0, key), false, key)

  restarted.install(leader)
  const delays = trackLockDelays(restarted.store, () => 0)
  delays.onLoaded(-10_000)
  assert.deepEqual([delays.isDelayed(9_999, 'released'), delays.isDelayed(10_000, 'released')], [true, false])
})
