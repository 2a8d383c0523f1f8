/** What is done with configuration entries before the log: what is refused, what is not written, and what older servers allow. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeCluster } from '../../../test/support/cluster.ts'
import { type ConfigEntry, completeEntry } from '../../model/config-entries/config-entry.ts'
import { contentHash } from '../../model/config-entries/content-hash.ts'

const web = completeEntry({ Kind: 'service-defaults', Name: 'web', Protocol: 'HTTP' })
const mesh = completeEntry({ Kind: 'mesh', Name: 'mesh' })

function cluster() {
  const made = makeCluster()
  const set = (Entry: ConfigEntry, Op: 'upsert' | 'upsert-cas' = 'upsert') =>
    made.call('ConfigEntry.Apply', { Op, Entry })
  const remove = (Entry: ConfigEntry, Op: 'delete' | 'delete-cas' = 'delete') =>
    made.call('ConfigEntry.Delete', { Op, Entry }).Deleted
  const get = ({ Kind, Name }: ConfigEntry) => made.call('ConfigEntry.Get', { Kind, Name }).Entry
  return { ...made, set, remove, get }
}

suite('configuration entries', () => {
  test('are kept in their usual form, with the hash of what they say', () => {
    const { set, get } = cluster()
    assert.equal(set(web), true)
    const kept = get(web)!
    const said = { ...web, Protocol: 'http', CreateIndex: 1, ModifyIndex: 1 }
    assert.deepEqual(kept, { ...said, Hash: contentHash(said) })
  })

  test('equal to what is kept are not written again, whatever index was expected', () => {
    const { set, store } = cluster()
    set(web)
    assert.equal(set({ ...web, ModifyIndex: 99 }, 'upsert-cas'), true)
    assert.equal(store.applied, 1)
  })

  test('are written and deleted only at the expected index where one is given', () => {
    const { set, remove, get } = cluster()
    const other = { ...web, Protocol: 'grpc' }
    assert.equal(set({ ...web, ModifyIndex: 5 }, 'upsert-cas'), false)
    assert.equal(set(web, 'upsert-cas'), true)
    assert.equal(set({ ...other, ModifyIndex: 0 }, 'upsert-cas'), false)
    assert.equal(set({ ...other, ModifyIndex: 1 }, 'upsert-cas'), true)
    assert.equal(remove({ ...web, ModifyIndex: 1 }, 'delete-cas'), false)
    assert.equal(remove({ ...web, ModifyIndex: 2 }, 'delete-cas'), true)
    assert.equal(get(web), null)
    // What is gone is gone, at whatever index.
    assert.equal(remove({ ...web, ModifyIndex: 7 }, 'delete-cas'), true)
  })

  test('of kinds that only later versions know are read, listed and deleted, and never written by users', () => {
    const { call, apply, set, remove, get } = cluster()
    const limit = {
      Kind: 'rate-limit',
      Name: 'all',
      Meta: null,
      CreateIndex: 0,
      ModifyIndex: 0,
    } as unknown as ConfigEntry
    const list = () => call('ConfigEntry.List', { Kind: 'rate-limit' }).Entries
    assert.throws(() => get(limit), /invalid config entry kind: rate-limit/)
    assert.throws(list, /invalid config entry kind: rate-limit/)
    assert.throws(() => remove(limit), /invalid config entry kind: rate-limit/)
    assert.throws(() => set(limit), /invalid config entry kind: rate-limit/)
    const Entry = { ...limit, others: { Reads: 5n } } as ConfigEntry
    apply({ type: 'ConfigEntry', body: { Op: 'upsert', Entry } })
    const kept = { ...Entry, CreateIndex: 1, ModifyIndex: 1 }
    assert.deepEqual(get(limit), kept)
    assert.deepEqual(list(), [kept])
    assert.throws(() => set(limit), /invalid config entry kind: rate-limit/)
    assert.equal(remove(limit), true)
    assert.throws(list, /invalid config entry kind: rate-limit/)
  })

  test('of new kinds wait for the last server that would end at them', () => {
    const { set, env, propose } = cluster()
    env.olderServer = () => 'old-1'
    assert.equal(set(web), true)
    assert.throws(() => set(mesh), /entries of kind mesh must wait until server "old-1" is upgraded or has left/)
    const removal = propose('ConfigEntry.Delete', { Op: 'delete-cas', Entry: { ...web, ModifyIndex: 1 } })
    assert.equal(removal?.type === 'ConfigEntry' && removal.body.Op, 'delete')
    env.olderServer = () => undefined
    assert.equal(set(mesh), true)
  })

  test('name keys by an address that may still have the gap of an example in it', () => {
    const { set } = cluster()
    const okta = (URI: string) => {
      const JSONWebKeySet = { Remote: { URI } }
      return completeEntry({ Kind: 'jwt-provider', Name: 'okta', Issuer: 'x', JSONWebKeySet })
    }
    assert.equal(set(okta('https://<org>.okta.com/oauth2/default/v1/keys')), true)
    assert.throws(() => set(okta('x y')), /Remote.URI is invalid: x y/)
  })

  test('route requests by methods that there are, in any case of their letters', () => {
    const { set } = cluster()
    set(completeEntry({ Kind: 'service-defaults', Name: 'web', Protocol: 'http' }))
    const router = (...Methods: string[]) =>
      completeEntry({
        Kind: 'service-router',
        Name: 'web',
        Routes: [{ Match: { HTTP: { PathExact: '/a', Methods } } }],
      })
    assert.equal(set(router('get', 'PUT')), true)
    assert.throws(() => set(router('GTE')), /Methods contains an invalid method "GTE"/)
    assert.throws(() => set(router('GET', 'get')), /more than once/)
  })

  test('of kinds that nobody knows are refused', () => {
    const { call } = cluster()
    assert.throws(() => call('ConfigEntry.Get', { Kind: 'nope', Name: 'x' }), /invalid config entry kind: nope/)
    assert.throws(() => call('ConfigEntry.List', { Kind: 'mesh', Filter: 'Name == ""' }), /filtering not supported/)
  })
})
