/** Two teams have the rules for locks from the guide. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCheck, aRegistration, aService, aSession, makeCluster } from '../../../../test/support/cluster.ts'
import type { AclPolicy } from '../../../model/acl/acl.ts'
import { NO_DEFINITION } from '../../../model/catalog/health.ts'
import { NO_TXN_OP } from '../../../model/txn.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { makeCompiler } from '../../acl/compile.ts'
import { sampleEntry, sampleQuery } from '../../store/testing/samples.ts'

const token = (accessor: string, rules: string) =>
  makeCompiler('deny')(
    [{ ID: '', Name: '', Rules: `session_prefix "" { policy = "write" }\n${rules}` } as AclPolicy],
    accessor,
  )
const keys = (prefix: string, policy = 'write') => `key_prefix "${prefix}" { policy = "${policy}" }\n`
const [PAY, SHOP] = [token('pay', keys('pay/')), token('shop', keys('shop/'))]

function setup(creator: Authorizer | undefined) {
  const cluster = makeCluster()
  cluster.call('Catalog.Register', aRegistration({ Node: 'a' }))
  const requested = aSession({ Node: 'a', NodeChecks: [], Creator: 'shop' })
  const ID = cluster.call('Session.Apply', { Op: 'create', Session: requested }, creator)
  const lock = (Key: string, by: Authorizer) =>
    assert.ok(cluster.call('KVS.Apply', { Op: 'lock', DirEnt: { ...sampleEntry(Key), Session: ID } }, by))
  lock('pay/leader', PAY)
  assert.equal(cluster.call('Session.Get', { SessionID: ID }).Sessions?.[0]?.Creator, undefined)
  const Session = aSession({ ID })
  const ways = {
    directly: (by: Authorizer) => void cluster.call('Session.Apply', { Op: 'destroy', Session }, by),
    'in a transaction'(by: Authorizer) {
      const { Errors } = cluster.call(
        'Txn.Apply',
        { Ops: [{ ...NO_TXN_OP, Session: { Verb: 'delete', Session } }] },
        by,
      )
      if (Errors) throw new Error(Errors[0]!.What)
    },
  }
  return { cluster, ID, lock, ways, exists: () => cluster.call('Session.Get', { SessionID: ID }).Sessions !== null }
}

for (const way of ['directly', 'in a transaction'] as const) {
  test(`another team cannot end a session ${way}, and learns no hidden key`, () => {
    const { ways, exists } = setup(PAY)
    assert.throws(() => ways[way](SHOP), /lacks permission 'key:write': the session is another token's/)
    assert.throws(() => ways[way](token('reader', keys('', 'read'))), /'key:write' on "pay\/leader"/)
    assert.ok(exists())
  })

  test(`its creator, its keys' writer, its node and an operator can end a session ${way}`, () => {
    const both = token('successor', keys('pay/') + keys('shop/'))
    for (const by of [PAY, both, token('agent', 'node "a" { policy = "write" }'), token('ops', 'operator = "write"')]) {
      const { lock, ways, exists } = setup(PAY)
      lock('shop/attached', SHOP)
      ways[way](by)
      assert.ok(!exists(), `${by.accessor}`)
    }
  })

  test(`anyone with session:write can end a session of an unknown creator ${way}`, () => {
    const { ways, exists } = setup(undefined)
    ways[way](token('cleaner', ''))
    assert.ok(!exists())
  })
}

test("ending another's session needs the right to delete its named queries", () => {
  const { cluster, ID, ways } = setup(PAY)
  const Query = sampleQuery('', 'pay-db', { Session: ID })
  cluster.call('PreparedQuery.Apply', { Op: 'create', Query })
  assert.throws(() => ways.directly(token('other', keys('pay/'))), /'query:write'.* holds that query/)
  ways.directly(token('successor', `${keys('pay/')}query "pay-db" { policy = "write" }`))
})

test("ending another's session needs the right to fail the checks that follow it", () => {
  for (const [ServiceID, rule] of [
    ['db', 'service "db" { policy = "write" }'],
    ['', 'node "a" { policy = "write" }'],
  ] as const) {
    const { call } = makeCluster()
    const Check = aCheck({
      CheckID: 'alive',
      Node: 'a',
      ServiceID,
      Type: 'session',
      Definition: { ...NO_DEFINITION, SessionName: 'db' },
    })
    call('Catalog.Register', aRegistration({ Node: 'a', Service: aService({ ID: 'db', Service: 'db' }), Check }))
    const ID = call(
      'Session.Apply',
      { Op: 'create', Session: aSession({ Node: 'a', Name: 'db', NodeChecks: [] }) },
      PAY,
    )
    const end = (by: Authorizer) => call('Session.Apply', { Op: 'destroy', Session: aSession({ ID }) }, by)
    assert.throws(
      () => end(SHOP),
      /:write': the session is another token's, and a check of that (service|node) follows it/,
    )
    end(token('successor', rule))
  }
})
