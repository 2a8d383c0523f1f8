/** Tests that intentions can be reached by ID and by name, whether stored as legacy rows or in config entries. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { completeEntry, type ServiceIntentions } from '../../../model/config-entries/config-entry.ts'
import { type Intention, type IntentionOp, NO_INTENTION } from '../../../model/mesh/intention.ts'

const NAMES = { SourceNS: 'default', SourceName: 'web', DestinationNS: 'default', DestinationName: 'db' }

function cluster() {
  const base = makeCluster()
  const { call } = base
  const apply = (Op: IntentionOp, fields: Partial<Intention>) =>
    call('Intention.Apply', { Op, Intention: { ...NO_INTENTION, ...NAMES, ...fields } })
  const exact = (names = NAMES) => call('Intention.Get', { Exact: { ...names, SourcePeer: '' } }).Intentions![0]!
  const byId = (IntentionID: string) => call('Intention.Get', { IntentionID }).Intentions![0]!
  const list = () => call('Intention.List', { Legacy: false }).Intentions ?? []
  const entry = () =>
    call('ConfigEntry.Get', { Kind: 'service-intentions', Name: 'db' }).Entry as ServiceIntentions | null
  const setEntry = (Sources: { Name: string; Action: string }[]) =>
    call('ConfigEntry.Apply', {
      Op: 'upsert',
      Entry: completeEntry({ Kind: 'service-intentions', Name: 'db', Sources }),
    })
  const allowed = (SourceName: string) =>
    call('Intention.Check', { Check: { ...NAMES, SourceName, SourceType: 'consul' } }).Allowed
  return { ...base, apply, exact, byId, list, entry, setEntry, allowed }
}

suite('intentions', () => {
  test("written by name are stored in the destination's config entry, without an ID", () => {
    const { apply, exact, entry, list, allowed } = cluster()
    assert.equal(apply('upsert', { Action: 'deny' }), '')
    assert.deepEqual([exact().Action, exact().ID, exact().Precedence], ['deny', '', 9])
    assert.deepEqual(
      entry()!.Sources!.map(({ Name, Action }) => [Name, Action]),
      [['web', 'deny']],
    )
    assert.equal(allowed('web'), false)
    assert.equal(allowed('other'), true)
    apply('upsert', { Action: 'allow' })
    assert.equal(allowed('web'), true)
    apply('delete', {})
    assert.equal(entry(), null)
    assert.deepEqual(list(), [])
    // Deleting a missing intention succeeds.
    apply('delete', {})
  })

  test('to a destination outside the catalog decide checks and match their source', () => {
    const { call, setEntry, allowed } = cluster()
    const Destination = { Addresses: ['db.example.com'], Port: 443 }
    call('ConfigEntry.Apply', {
      Op: 'upsert',
      Entry: completeEntry({ Kind: 'service-defaults', Name: 'db', Destination }),
    })
    setEntry([{ Name: 'web', Action: 'deny' }])
    assert.equal(allowed('web'), false)
    for (const Namespace of ['default', '']) {
      const { Matches } = call('Intention.Match', { Match: { Type: 'source', Entries: [{ Namespace, Name: 'web' }] } })
      assert.equal(Matches![0]?.[0]?.DestinationName, 'db')
    }
  })

  test('keep their ID after moving into a config entry', () => {
    const { apply, byId, exact, entry, setEntry, list } = cluster()
    const ID = apply('create', { Action: 'allow', Meta: { owner: 'me' } })
    assert.equal(byId(ID).Action, 'allow')
    // A legacy row is also presented as a config entry.
    assert.deepEqual(entry()!.Sources![0]!.LegacyID, ID)
    setEntry([
      { Name: 'web', Action: 'deny' },
      { Name: '*', Action: 'allow' },
    ])
    assert.deepEqual([byId(ID).Action, byId(ID).Meta], ['deny', { owner: 'me' }])
    apply('update', { ID, Action: 'allow', Meta: { owner: 'you' } })
    assert.deepEqual([exact().Action, exact().Meta, exact().ID], ['allow', { owner: 'you' }, ID])
    const second = apply('create', { SourceName: 'api', Action: 'deny' })
    assert.equal(list().length, 3)
    assert.throws(() => apply('create', { SourceName: 'api', Action: 'allow' }), /duplicate intention found/)
    apply('delete', { ID: second })
    apply('delete', { ID })
    assert.deepEqual(
      list().map(({ SourceName }) => SourceName),
      ['*'],
    )
  })

  for (const [removal, Op, fields] of [
    ['deleted', 'delete', {}],
    ['moved to another destination', 'update', { DestinationName: 'cache', Action: 'allow' }],
  ] as const) {
    test(`are not brought back by a check-and-set from before they were ${removal}`, () => {
      const { apply, entry, call, list } = cluster()
      const ID = apply('create', { Action: 'allow' })
      apply('create', { SourceName: 'api', Action: 'allow' })
      const seen = entry()!
      apply(Op, { ID, ...fields })
      assert.equal(call('ConfigEntry.Apply', { Op: 'upsert-cas', Entry: seen }), false)
      assert.equal(call('ConfigEntry.Delete', { Op: 'delete-cas', Entry: seen }).Deleted, false)
      assert.deepEqual(
        list().flatMap((each) => (each.DestinationName === 'db' ? each.SourceName : [])),
        ['api'],
      )
      // A change for another destination is no conflict.
      const current = entry()!
      apply('delete', { ID: apply('create', { DestinationName: 'other', Action: 'deny' }) })
      assert.equal(call('ConfigEntry.Apply', { Op: 'upsert-cas', Entry: { ...current, Meta: { a: 'b' } } }), true)
    })
  }

  test('get stable IDs for legacy replication', () => {
    const { apply, list, call, setEntry } = cluster()
    const legacyList = () =>
      (call('Intention.List', {}).Intentions ?? []).map(({ ID, SourceName, Action, Permissions, Hash }) => {
        assert.match(ID, /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/)
        return { ID, SourceName, Action, Permissions, hash: Buffer.from(Hash ?? []).toString('hex') }
      })
    apply('upsert', { Action: 'deny' })
    assert.equal(list()[0]!.ID, '')
    const [before] = legacyList()
    apply('upsert', { Action: 'allow' })
    const [after] = legacyList()
    assert.deepEqual([before!.Action, after!.Action, after!.ID], ['deny', 'allow', before!.ID])
    assert.notEqual(after!.hash, before!.hash)
    // L7 intentions are replicated as deny.
    const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/' } }]
    call('ConfigEntry.Apply', {
      Op: 'upsert',
      Entry: completeEntry({ Kind: 'service-defaults', Name: 'db', Protocol: 'http' }),
    })
    setEntry([{ Name: 'web', Permissions } as unknown as { Name: string; Action: string }])
    assert.deepEqual(
      legacyList().map(({ Action, Permissions }) => [Action, Permissions]),
      [['deny', null]],
    )
  })

  test('are stored as legacy rows while an older server is present', () => {
    const { apply, exact, env, propose } = cluster()
    env.olderServer = () => 'old-1'
    const row = { ...NO_INTENTION, ...NAMES, Action: 'deny' }
    assert.equal(propose('Intention.Apply', { Op: 'upsert', Intention: row })?.type, 'Intention')
    const ID = apply('upsert', { Action: 'deny' })
    assert.equal(exact().ID, ID)
    apply('upsert', { Action: 'allow' })
    assert.deepEqual([exact().ID, exact().Action], [ID, 'allow'])
    const Permissions = [{ Action: 'allow', HTTP: null, JWT: null }]
    assert.throws(() => apply('upsert', { Action: '', Permissions }), /"old-1"/)
  })

  test('are written only to config entries after migration', () => {
    const { apply, byId, call, entry, store } = cluster()
    const ID = apply('create', { Action: 'deny' })
    const moved = entry()!
    store.apply(store.applied + 1, { type: 'ConfigEntry', body: { Op: 'upsert', Entry: moved } })
    store.apply(store.applied + 1, { type: 'Intention', body: { Op: 'delete-all', Intention: null } })
    assert.equal(byId(ID).Action, 'deny')
    const next = apply('create', { DestinationName: 'api', Action: 'deny' })
    const entries = call('ConfigEntry.List', { Kind: 'service-intentions' }).Entries
    assert.deepEqual(
      entries.map(({ Name }) => Name),
      ['api', 'db'],
    )
    assert.equal(byId(next).DestinationName, 'api')
  })
})
