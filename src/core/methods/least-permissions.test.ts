/**
 * Takes each permission that a request asks for away from a token that has all others, and compares the effects with
 * testdata/least-permissions.txt. A removed check changes a line of that file. `RECORD=1` rewrites it, for review.
 *
 * - `needs`: the request is denied, and writes nothing.
 * - `hides`: the reply no longer has the name.
 * - `alters`: the reply differs in another way.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { rule, tokenWith } from '../../../test/support/authorizers.ts'
import { anEntry } from '../../../test/support/cluster.ts'
import { CHAIN_NAME_LENGTH_MAX, REPEATED_BYTES_MAX } from '../../base/limits/table.ts'
import type { AclAuthMethod } from '../../model/acl/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Args, Method } from '../../model/rpc.ts'
import { NO_TXN_OP } from '../../model/txn.ts'
import { type Authorizer, denyAll } from '../acl/authorizer.ts'
import { methods } from './index.ts'
import { kvChangesMethods } from './kv/changes.ts'
import { treeHistoryMethods } from './kv/history.ts'
import { keyListPolicyMethods } from './kv/kv.ts'
import { kvPageMethods } from './kv/page.ts'
import type { MethodTable, Write } from './table.ts'
import { check, entry, permissionFixture, service } from './testing/permission-fixture.ts'
import { permissionRequests, type Request } from './testing/permission-requests.ts'

const RECORDED = new URL('testdata/least-permissions.txt', import.meta.url)
const WITH_LIST_POLICY = {
  ...keyListPolicyMethods,
  ...treeHistoryMethods(true),
  ...kvPageMethods(true),
  ...kvChangesMethods({ needsList: true }),
}

/** Permissions are written as `RESOURCE:ACCESS:NAME`. A token that may not read one name may not read all. */
function tokenWithout(lacking: readonly string[], asked = new Set<string>()): Authorizer {
  return {
    all: false,
    accessor: 'caller',
    allowed(resource, access, name) {
      const permission = [resource, access, name].filter(Boolean).join(':')
      asked.add(permission)
      if (access === 'read-all') return !lacking.some((each) => each.startsWith(`${resource}:read`))
      return !lacking.includes(permission)
    },
  }
}

function effectsOf(table?: Partial<MethodTable>) {
  let { cluster } = permissionFixture(table)

  /** @returns undefined if the request is denied */
  function replyTo(method: string, args: object, authorizer: Authorizer): string | undefined {
    const { applied } = cluster.store
    let reply: string
    try {
      const result = cluster.call(method as Method, args as Args<Method>, authorizer)
      reply = JSON.stringify(result, (_, value) => (typeof value === 'bigint' ? Number(value) : value))
    } catch (error) {
      if (!(error instanceof ConsulError) || error.code !== 'permission-denied') throw error
      reply = 'Permission denied'
    }
    const hasWritten = cluster.store.applied !== applied
    if (hasWritten) cluster = permissionFixture(table).cluster
    return reply.includes('Permission denied') && !hasWritten ? undefined : reply
  }

  return (method: string, { lacking = [], ...args }: Request): string => {
    const asked = new Set<string>()
    const full = replyTo(method, args, tokenWithout(lacking, asked))
    const effects = { lacks: lacking, needs: [] as string[], hides: [] as string[], alters: [] as string[] }
    if (full === undefined) return 'is denied'
    // The iterator also visits the permissions that are asked for only once another is missing.
    for (const permission of asked) {
      const reply = replyTo(method, args, tokenWithout([...lacking, permission], asked))
      const name = JSON.stringify(permission.split(':')[2])
      if (reply === undefined) effects.needs.push(permission)
      else if (reply !== full)
        effects[full.includes(name) && !reply.includes(name) ? 'hides' : 'alters'].push(permission)
    }
    const listed = Object.entries(effects).filter(([, permissions]) => permissions.length > 0)
    return listed.map(([effect, permissions]) => `${effect} ${permissions.toSorted().join(' ')}`).join('\n    ')
  }
}

test('each request needs the recorded permissions, and shows only what they cover', () => {
  const requests = Object.entries(permissionRequests(permissionFixture().ids))
  const transcript = (table?: Partial<MethodTable>) => {
    const effects = effectsOf(table)
    return requests
      .filter(([method]) => table === undefined || method in table)
      .flatMap(([method, byTitle]) =>
        Object.entries(byTitle).map(([title, request]) => `${method}: ${title}\n    ${effects(method, request)}\n`),
      )
      .join('')
  }
  const actual = `${transcript()}\nWith acl.enable_key_list_policy\n\n${transcript(WITH_LIST_POLICY)}`
  if (process.env.RECORD) writeFileSync(RECORDED, actual)
  assert.deepEqual(actual.split('\n'), readFileSync(RECORDED, 'utf8').split(/\r?\n/))
})

test('a caller without the permission cannot have the server validate a write, which may contact other hosts', async () => {
  const { store, env } = permissionFixture().cluster
  const validate = () => assert.fail('it was validated')
  const validating = { ...env, validateAuthMethod: validate, validateExtension: validate }
  const AuthMethod = { Name: 'sso', Type: 'jwt' } as AclAuthMethod
  const Entry = entry('service-defaults', 'web', { EnvoyExtensions: [{ Name: 'builtin/lua' }] })
  const requests = {
    'ACL.AuthMethodSet': { AuthMethod },
    'ACL.CheckAndSet': { Method: 'unknown', AuthMethod },
    'ConfigEntry.Apply': { Op: 'upsert', Entry },
  }
  for (const [method, args] of Object.entries(requests)) {
    const validation = (methods[method as Method] as Write<Method>).before!(store, args as never, denyAll, validating)
    await assert.rejects(validation, { code: 'permission-denied' }, method)
  }
})

test('a denial comes before an error that would tell what exists', () => {
  const { cluster, ids } = permissionFixture()
  const requests = {
    'DiscoveryChain.Get': { Name: 'n'.repeat(CHAIN_NAME_LENGTH_MAX + 1) },
    'ACL.CheckAndSet': { Method: 'ACL.PolicySet', Index: 1, Policy: { ID: ids.policy } },
  }
  for (const [method, args] of Object.entries(requests))
    assert.throws(() => cluster.call(method as Method, args as never, denyAll), { code: 'permission-denied' }, method)
})

test("the denial of a check for a stored service names that service, as Consul's does", () => {
  const request = { Node: 'alpha', Address: '', SkipNodeUpdate: true, Check: check('new', { ServiceID: 'web' }) }
  const register = () => permissionFixture().cluster.call('Catalog.Register', request, tokenWith(''))
  assert.throws(register, /lacks permission 'service:write' on "web"/)
})

test('rows that the token may not read do not count against the limit on the results of a transaction', () => {
  const { cluster } = permissionFixture()
  const large = check('large', { Node: 'alpha', Notes: 'x'.repeat(REPEATED_BYTES_MAX / 8) })
  cluster.apply({ type: 'Register', body: { Node: 'alpha', Address: '', SkipNodeUpdate: true, Checks: [large] } })
  const get = { ...NO_TXN_OP, Check: { Verb: 'get' as const, Check: check('large', { Node: 'alpha' }) } }
  const Ops = [{ ...NO_TXN_OP, KV: { Verb: 'delete' as const, DirEnt: anEntry({ Key: 'a' }) } }, ...Array(20).fill(get)]
  assert.throws(() => cluster.call('Txn.Apply', { Ops }), /too large/)
  assert.equal(cluster.call('Txn.Apply', { Ops }, tokenWithout(['node:read:alpha'])).Errors, null)
})

test('a denial names a stored service only to a token that may read it', () => {
  const request = { Node: 'alpha', Address: '', SkipNodeUpdate: true, Service: service('new', { ID: 'web' }) }
  const register = (web: string) => () =>
    permissionFixture().cluster.call('Catalog.Register', request, tokenWith(rule('service', 'new', 'write') + web))
  assert.throws(register(rule('service', 'web', 'read')), /lacks permission 'service:write' on "web"/)
  assert.throws(register(''), /service ID "web" conflicts with an existing entry/)
})
