/** Fields that Consul 1.16 ignores in a request, and that Proconsul reads, accept the values that Consul lets pass. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Decode, decodeJson } from '../../../wire/json/decode.ts'
import { decodeEntry } from './config-bodies.ts'
import { serviceOf, txnCheck, txnService } from './txn-bodies.ts'

const read = <T>(decode: Decode<T>, body: object) => decodeJson(Buffer.from(JSON.stringify(body)), decode)!
const definition = (Definition: object) => read(txnCheck, { Definition }).Definition

test("a transaction ignores invalid values in the settings of a check that Consul's transactions lack", () => {
  const invalid = { TTL: '', OutputMaxSize: -1, ScriptArgs: '', SessionName: 0, Shell: [], DisableRedirects: 'no' }
  assert.deepEqual(definition(invalid), definition({}))
  assert.deepEqual(definition({ TTL: 'never' }), definition({}))
  const { TTL, OutputMaxSize, ScriptArgs } = definition({ TTL: '5s', OutputMaxSize: 7, ScriptArgs: ['a'] })
  assert.deepEqual([TTL, OutputMaxSize, ScriptArgs], [5e9, 7, ['a']])
  assert.throws(() => definition({ Interval: 'never' }), /invalid duration/)
})

test('a transaction ignores an invalid Connect, and Native on a proxy', () => {
  const isNative = (service: object) => serviceOf(read(txnService, service)).Connect.Native
  for (const Connect of ['', [], { Native: 'x' }]) assert.equal(isNative({ Connect }), false)
  assert.equal(isNative({ Connect: { Native: true } }), true)
  assert.equal(isNative({ Kind: 'connect-proxy', Connect: { Native: true } }), false)
})

test('an empty value of another type leaves a later field of a config entry unset', () => {
  const mesh = (fields: object) => decodeEntry({ Kind: 'mesh', TLS: { Incoming: {} }, ...fields })
  assert.deepEqual(mesh({ ValidateClusters: [], TLS: { Incoming: { ECDHCurves: '' } } }), mesh({}))
  const route = (Filters: object) => decodeEntry({ Kind: 'http-route', Name: 'r', Rules: [{ Filters }] })
  assert.deepEqual(route({ TimeoutFilter: { RequestTimeout: '' }, RetryFilter: [] }), route({}))
  assert.notDeepEqual(route({ RetryFilter: { NumRetries: 0 } }), route({}))
  assert.throws(() => route({ TimeoutFilter: { RequestTimeout: 'never' } }), /invalid duration/)
})
