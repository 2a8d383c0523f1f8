/** Tests the templates and permissions of each kind against the servers, and which entry a text names. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfigEntry, ConfigKind } from '../../../src/api/index.ts'
import type { Resource } from '../../../src/core/acl/authorizer.ts'
import { makeAuthorizer, Permissions } from '../../../src/core/acl/permissions.ts'
import { parseRules } from '../../../src/core/acl/rules.ts'
import { CONFIG_KINDS } from '../../../src/model/config-entries/config-entry.ts'
import { configEntryError, normalizedEntry } from '../../../src/model/config-entries/rules.ts'
import { decodeEntry } from '../../../src/serve/http/decode/config-bodies.ts'
import { makeCluster } from '../../../test/support/cluster.ts'
import { isSameEntry, targetOf, textOf } from './document.ts'
import { KINDS, templateOf, writeAccess } from './kinds.ts'
import { summaryOf } from './summary.ts'

for (const kind of CONFIG_KINDS.filter((each) => KINDS[each].resource !== undefined)) {
  test(`the template of ${kind} is valid, and names the entry that the servers write`, () => {
    const template = templateOf(kind, 'web')
    const entry = normalizedEntry(decodeEntry(template))
    assert.equal(configEntryError(entry), undefined)
    assert.deepEqual(targetOf(JSON.stringify(template)), { kind, name: entry.Name })
  })
}

test('each kind needs the permission that the servers check, and no other will do', () => {
  const policies = {
    service: 'service "web" { policy = "write" } service_prefix "" { policy = "read" }',
    intention: 'service "web" { policy = "read" intentions = "write" }',
    other: 'service "api" { policy = "write" intentions = "write" }',
    mesh: 'mesh = "write"',
    operator: 'operator = "write"',
  }
  for (const kind of CONFIG_KINDS) {
    const Entry = decodeEntry(templateOf(kind, 'web'))
    const access = writeAccess({ kind, name: 'web' })
    for (const [name, rules] of Object.entries(policies)) {
      const authorizer = makeAuthorizer(new Permissions(parseRules(rules)), 'deny', '')
      let isDenied = false
      try {
        makeCluster().call('ConfigEntry.Apply', { Op: 'upsert', Entry }, authorizer)
      } catch (error) {
        isDenied = /Permission denied/.test(String(error))
      }
      const isOffered =
        access !== undefined && authorizer.allowed(access.Resource as Resource, 'write', access.Segment!)
      assert.equal(isOffered, !isDenied, `${kind} with the ${name} policy`)
    }
  }
})

test('a summary names what an entry refers to, and tolerates omitted fields', () => {
  const summary = (kind: ConfigKind) => summaryOf(templateOf(kind, 'web') as ConfigEntry)
  assert.equal(summary('service-splitter'), '90% web, 10% other-service')
  assert.equal(summary('api-gateway'), 'http :8080, …')
  for (const Kind of CONFIG_KINDS) assert.equal(summaryOf({ Kind, Name: 'web' }), '')
})

test('a text names an entry in any spelling that the API accepts, but only in one', () => {
  assert.deepEqual(targetOf('{"kind": "service-defaults", "NAME": "api"}'), { kind: 'service-defaults', name: 'api' })
  assert.deepEqual(targetOf('{"Kind": "proxy-defaults", "Name": "x"}'), { kind: 'proxy-defaults', name: 'global' })
  assert.equal(targetOf('{"Kind": "service-defaults", "Name": "web", "name": "api"}'), 'name')
  assert.equal(targetOf('{"Kind": "service-defaults", "Name": 7}'), 'name')
  assert.equal(targetOf('{"Kind": "mesh", "kind": "mesh"}'), 'kind')
  for (const text of ['null', '[]', '7', '{']) assert.equal(targetOf(text), 'syntax')
  assert.equal(isSameEntry({ kind: 'mesh', name: 'Web' }, { kind: 'mesh', name: 'web' }), true)
})

test("the editor's text starts with kind and name, and omits what the servers set", () => {
  const entry = { ConnectTimeout: '5s', Kind: 'service-resolver', Name: 'web', Status: {}, ModifyIndex: 7 } as const
  assert.deepEqual(Object.keys(JSON.parse(textOf(entry))), ['Kind', 'Name', 'ConnectTimeout'])
})
