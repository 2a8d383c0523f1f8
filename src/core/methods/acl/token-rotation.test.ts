import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tokenWith } from '../../../../test/support/authorizers.ts'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { type AclToken, ANONYMOUS_TOKEN_ID, aclPolicy, aclRole } from '../../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { nodeTokenAccessor, nodeTokenDescription } from '../../../model/cluster/enrollment-rows.ts'
import { withDefaults } from '../../../model/fields.ts'
import { msOf } from '../../../model/time.ts'
import { allowAll } from '../../acl/authorizer.ts'
import { tokenByAccessor } from '../../store/acl/acl.ts'

const HOUR_MS = 3_600_000
const HOUR = HOUR_MS * 1e6

function setUp(fields: Partial<AclToken> = {}) {
  const cluster = makeCluster()
  const { call, env, store } = cluster
  env.now = 100 * HOUR_MS
  call('ACL.RoleSet', { Role: withDefaults(aclRole, { Name: 'pay-app' }) })
  const Roles = [{ ID: '', Name: 'pay-app' }]
  const old = call('ACL.TokenSet', { ACLToken: { ...EMPTY_TOKEN, Description: 'web', Roles, ...fields } })
  env.now += HOUR_MS
  const rotate = (Grace: number, authorizer = allowAll, Token = '') =>
    call('ACL.TokenRotate', { TokenID: old.AccessorID, Grace, Token }, authorizer)
  const stored = () => store.read((txn) => tokenByAccessor(txn, old.AccessorID))!
  const hoursLeft = ({ ExpirationTime }: AclToken) => ExpirationTime && (msOf(ExpirationTime) - env.now) / HOUR_MS
  return { ...cluster, old, rotate, stored, hoursLeft }
}

test('the successor has the same grants, scope and lifetime, and the token ends after the grace', () => {
  const { old, rotate, stored, hoursLeft } = setUp({
    Name: 'front',
    Local: true,
    ExpirationTTL: 48 * HOUR,
    ServiceIdentities: [{ ServiceName: 'web', Datacenters: null }],
  })
  const { Token: successor, GraceEndTime } = rotate(2 * HOUR)
  for (const field of ['Name', 'Description', 'Local', 'Roles', 'ServiceIdentities'] as const)
    assert.deepEqual(successor[field], old[field], field)
  assert.notEqual(successor.SecretID, old.SecretID)
  assert.deepEqual([hoursLeft(successor), hoursLeft(stored())], [48, 2])
  assert.deepEqual(GraceEndTime, stored().ExpirationTime)
  assert.deepEqual([stored().SuccessorID, successor.SuccessorID], [successor.AccessorID, undefined])
})

test('a token that does not expire has such a successor, and a grace extends no token', () => {
  assert.equal(setUp().rotate(HOUR).Token.ExpirationTime, null)
  const { rotate, stored, hoursLeft } = setUp({ ExpirationTTL: 3 * HOUR })
  rotate(24 * HOUR)
  assert.equal(hoursLeft(stored()), 2)
})

test('the hash changes and stays changed, so that secondary datacenters fetch the expiry', () => {
  const { call, old, rotate, stored, hoursLeft } = setUp()
  rotate(HOUR)
  const { Hash, SuccessorID } = stored()
  assert.notDeepEqual(Hash, old.Hash)
  call('ACL.TokenSet', { ACLToken: old })
  assert.deepEqual([stored().Hash, stored().SuccessorID, hoursLeft(stored())], [Hash, SuccessorID, 1])
})

test('no request sets a successor', () => {
  const { call, old } = setUp({ SuccessorID: 'forged' })
  assert.equal(old.SuccessorID, undefined)
  assert.equal(call('ACL.TokenSet', { ACLToken: { ...old, SuccessorID: 'forged' } }).SuccessorID, undefined)
})

test('a link to a deleted policy does not prevent a rotation', () => {
  const { call, old, rotate } = setUp()
  const { ID } = call('ACL.PolicySet', { Policy: withDefaults(aclPolicy, { Name: 'gone' }) })
  call('ACL.TokenSet', { ACLToken: { ...old, Policies: [{ ID, Name: '' }] } })
  call('ACL.PolicyDelete', { PolicyID: ID })
  assert.equal(rotate(HOUR).Token.Policies, null)
})

test("a team's successor lives no longer than the team's limit", () => {
  const { rotate, hoursLeft } = setUp()
  assert.equal(
    hoursLeft(rotate(HOUR, tokenWith('role_prefix "pay-" { policy = "write" max_token_ttl = "5h" }')).Token),
    5,
  )
})

test('a refused rotation creates nothing', () => {
  const { call, apply, store, env, old, rotate } = setUp({ ExpirationTTL: 48 * HOUR })
  const refuses = (run: () => unknown, message: RegExp) => {
    const { applied } = store
    assert.throws(run, message)
    assert.equal(store.applied, applied)
  }
  refuses(() => rotate(-1), /is in the past/)
  refuses(() => rotate(0, allowAll, old.SecretID), /own token needs a grace period of 1m0s/)
  refuses(() => rotate(HOUR, tokenWith('acl = "read"')), /lacks permission 'acl:write'/)

  const special: [Partial<AclToken>, RegExp][] = [
    [{ AccessorID: ANONYMOUS_TOKEN_ID }, /anonymous/],
    [{ AuthMethod: 'sso' }, /created by a login/],
    [{ Type: 'client' }, /legacy token/],
    [
      { AccessorID: nodeTokenAccessor('agent', 'a'), Description: nodeTokenDescription('agent', 'a') },
      /enrolled agents/,
    ],
  ]
  for (const [fields, message] of special) {
    const token = { ...EMPTY_TOKEN, AccessorID: env.uuid(), SecretID: env.uuid(), ...fields }
    const options = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: true }
    apply({ type: 'ACLTokenSet', body: { ...options, Tokens: [token] } })
    refuses(() => call('ACL.TokenRotate', { TokenID: token.AccessorID, Grace: HOUR }), message)
  }

  const { AccessorID } = rotate(HOUR).Token
  refuses(() => rotate(HOUR), new RegExp(`has been rotated to ${AccessorID}`))
  refuses(() => call('ACL.TokenClone', { ACLToken: old }), /clone its successor/)
  env.now += HOUR_MS
  refuses(() => rotate(HOUR), /token is expired/)
})
