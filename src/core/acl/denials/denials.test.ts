/** From the text of an error to a rule that allows the request, and the bounds of the record. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tokenWith } from '../../../../test/support/authorizers.ts'
import { seededRandom } from '../../../base/random.ts'
import { ANONYMOUS_TOKEN_ID } from '../../../model/acl/acl.ts'
import { parseAclError } from '../../../model/acl/denial-text.ts'
import { type Access, RESOURCES, type Resource } from '../authorizer.ts'
import { denied } from '../denied.ts'
import { isUnnamed, needsOfEmptyResult, needsOfError } from './needs.ts'
import { DenialRecord, type DenialRow, RETENTION_MS, SHARED_ROWS_MAX, TOKEN_ROWS_MAX, TOKENS_MAX } from './record.ts'
import { ruleOf } from './rule.ts'

function needAfter(rules: string, resource: Resource, access: Access, name: string, accessor?: string) {
  const token = tokenWith(rules, accessor)
  const error = parseAclError(`rpc error making call: ${denied(token, resource, access, name).message}`)
  assert.ok(error?.kind === 'denied' && error.missing !== undefined && error.accessor === token.accessor)
  return needsOfError(token, error.missing, { isTree: access === 'write-prefix' })[0]!
}

const PIECES = ['a', '/', '"', '\\', '${', '}', '$', '\n', ' ', '*x', '键', '\u202e', '\udc80', '#', '\' on "', '😀']

test('the rule allows the request and no other name, for each resource and any name', () => {
  const random = seededRandom(1)
  for (let round = 0; round < 3000; round++) {
    const resource = RESOURCES[round % RESOURCES.length]!
    const accesses: Access[] = resource === 'key' ? ['read', 'write', 'list', 'write-prefix'] : ['read', 'write']
    const access = accesses[random.int(accesses.length)]!
    const pieces = Array.from({ length: 1 + random.int(5) }, () => PIECES[random.int(PIECES.length)])
    const name = isUnnamed(resource) ? '' : pieces.join('')
    const rule = ruleOf(needAfter('', resource, access, name, round % 2 ? ANONYMOUS_TOKEN_ID : undefined))
    const granted = tokenWith(rule)
    assert.ok(granted.allowed(resource, access, name), rule)
    if (name !== '') assert.ok(!granted.allowed(resource, 'read', 'other'), rule)
    if (access === 'read') assert.ok(!granted.allowed(resource, 'write', name), rule)
  }
})

test('a rule for a service takes away nothing that a wider one grants', () => {
  for (const [rules, resource] of [
    ['service_prefix "" { policy = "write" }', 'intention'],
    ['service_prefix "" { policy = "read", intentions = "write" }', 'service'],
  ] as const) {
    const granted = tokenWith(`${rules}\n${ruleOf(needAfter(rules, resource, 'write', 'web'))}`)
    assert.ok(granted.allowed('service', 'write', 'web') && granted.allowed('intention', 'write', 'web'))
  }
})

test('a rule counts as overridden exactly if adding it does not help', () => {
  const blocks = ['key "a/"', 'key_prefix "a/"', 'key_prefix ""', 'key "a/b"', 'key_prefix "a/b"']
  for (const rules of blocks.flatMap((block) => ['deny', 'read'].map((level) => `${block} { policy = "${level}" }`))) {
    for (const access of ['write', 'write-prefix'] as const) {
      const need = needAfter(rules, 'key', access, 'a/')
      assert.equal(need.isOverridden, !tokenWith(`${rules}\n${ruleOf(need)}`).allowed('key', access, 'a/'), rules)
    }
  }
})

test("Consul's phrases for all names and for any name are not taken for names", () => {
  const needOf = (lack: string) => {
    const error = parseAclError(`Permission denied: token with AccessorID 'a1' lacks permission ${lack}`)
    assert.ok(error?.kind === 'denied')
    return needsOfError(tokenWith(''), error.missing!, {})[0]!
  }
  assert.equal(ruleOf(needOf(`'node:read' on "all nodes"`)), 'node_prefix "" { policy = "read" }')
  assert.equal(needOf(`'service:write' on "any service"`).hasRule, false)
  assert.equal(parseAclError('rpc error making call: ACL not found')?.kind, 'unknown-token')
  assert.equal(parseAclError('token does not exist: ACL not found')?.kind, 'not-found')
  assert.equal(parseAclError('No cluster leader'), undefined)
})

test('any text is decoded without an exception, into no more than it contains', () => {
  const random = seededRandom(2)
  const parts = [
    ...['Permission denied', ': anonymous token', ": token with AccessorID 'x'", 'ACL not found', ' on "', '"'],
    ...[" lacks permission 'key:read'", " lacks permission 'constructor:write'", ...PIECES],
  ]
  for (let round = 0; round < 20_000; round++) {
    const start = round % 2 ? `${parts[0]}${parts[1]}${parts[6 + random.int(2)]}` : ''
    const text = start + Array.from({ length: random.int(7) }, () => parts[random.int(parts.length)]).join('')
    const error = parseAclError(text)
    if (error?.kind !== 'denied' || error.missing === undefined) continue
    assert.ok(text.includes(error.missing.Name))
    needsOfError(tokenWith(''), error.missing, {}).map(ruleOf)
  }
})

const row = (fields: Partial<DenialRow>): DenialRow => ({
  group: 'token',
  kind: 'denied',
  origin: 'caller',
  accessor: 'a',
  description: '',
  address: '10.0.0.1',
  operation: 'GET',
  needs: [],
  checkId: '',
  count: 1,
  firstAt: 0,
  lastAt: 0,
  ...fields,
})

test('a caller displaces only its own rows', () => {
  const record = new DenialRecord()
  const quiet = [{ accessor: 'quiet' }, { group: 'agent' }, { group: 'tokenless', address: '10.0.0.2' }] as const
  for (const fields of quiet) record.add(row({ ...fields, operation: 'quiet' }))
  for (let i = 0; i < 1000; i++)
    for (const group of ['token', 'tokenless', 'unverified', 'dns'] as const)
      record.add(row({ group, checkId: `${i}` }))
  const rows = record.list(0)
  assert.equal(rows.filter(({ operation }) => operation === 'quiet').length, quiet.length)
  assert.equal(rows.length, 2 + TOKEN_ROWS_MAX + 3 * SHARED_ROWS_MAX)
})

test('the record counts repeats, keeps the latest tokens, and forgets after an hour', () => {
  const record = new DenialRecord()
  for (let at = 0; at < 2 * TOKENS_MAX; at++)
    for (const accessor of ['steady', `${at}`]) record.add(row({ accessor, firstAt: at, lastAt: at }))
  assert.equal(record.list(0).length, TOKENS_MAX)
  const { count, firstAt, lastAt } = record.list(0).find(({ accessor }) => accessor === 'steady')!
  assert.deepEqual([count, firstAt, lastAt], [2 * TOKENS_MAX, 0, 2 * TOKENS_MAX - 1])
  assert.deepEqual(record.list(RETENTION_MS + lastAt), [])
})

test('a denial that returns after an hour is counted anew', () => {
  const record = new DenialRecord()
  for (const at of [0, RETENTION_MS]) record.add(row({ firstAt: at, lastAt: at }))
  assert.equal(record.list(RETENTION_MS + 1)[0]!.count, 1)
})

test('the rule for the intentions of all services covers them all, and grants no write access to the services', () => {
  const need = needAfter('', 'intention', 'write', '*')
  const token = tokenWith(ruleOf(need))
  assert.ok(need.hasRule && token.allowed('intention', 'write', '*') && token.allowed('intention', 'write', 'web'))
  assert.ok(!token.allowed('service', 'write', 'web'))
})

test('a filtered result is blamed on the names that the token reads only in part', () => {
  const token = tokenWith('service_prefix "" { policy = "read" } node_prefix "a" { policy = "read" }')
  const reads = (['service', 'node'] as const).map((resource) => ({ resource, name: '', isPrefix: true }))
  const blamed = (isFiltered: boolean) => needsOfEmptyResult(token, reads, isFiltered).map(({ resource }) => resource)
  assert.deepEqual([blamed(true), blamed(false)], [['node'], []])
})

test('the rule for reading one node or service is for that name alone', () => {
  for (const resource of ['node', 'service'] as const)
    assert.equal(needAfter('', resource, 'read', 'a').isPrefix, false)
})
