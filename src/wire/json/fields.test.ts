/** JSON encoders and decoders derived from field tables. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { NO_SERVICE } from '../../model/catalog/service.ts'
import {
  always,
  boolean,
  defaultsTo,
  integer,
  list,
  map,
  plainStruct,
  skipJson,
  sparse,
  string,
  struct,
  withJsonOrder,
  zeroOf,
} from '../../model/fields.ts'
import { NO_PROXY } from '../../model/mesh/proxy.ts'
import { decodeJson } from './decode.ts'
import { decoderOf } from './decode-fields.ts'
import { jsonOf } from './fields.ts'
import { bareServiceJson } from './rows.ts'

const limit = plainStruct('Limit', { Max: integer })
const row = struct('Row', {
  NodeName: string,
  Tags: list(string),
  Limits: map(limit),
  Limit: sparse(limit),
  UseTLS: defaultsTo(true, always(boolean)),
  Peer: sparse(always(string)),
  Internal: skipJson(string),
})
const ZERO = zeroOf(row)

test('omits empty fields unless they are marked always', () => {
  const json = jsonOf(row)
  assert.equal(json({ ...ZERO, Tags: [], Limits: {}, Internal: 'x' }), '{"UseTLS":true,"Peer":""}')
  assert.equal(
    json({ ...ZERO, NodeName: '"', Limit: { Max: 0 } }),
    '{"NodeName":"\\"","Limit":{},"UseTLS":true,"Peer":""}',
  )
})

test('applies the JSON order and overrides, and can hide unknown fields', () => {
  const value = { ...ZERO, NodeName: 'a', others: { Later: 1, Empty: [] } }
  assert.equal(jsonOf(withJsonOrder(row, ['Peer']))(value), '{"Peer":"","NodeName":"a","UseTLS":true,"Later":1}')
  assert.equal(
    jsonOf(row, { others: false, overrides: { Peer: () => 'null' } })(value),
    '{"NodeName":"a","UseTLS":true,"Peer":null}',
  )
})

test("encodes Envoy extensions in Consul's order, whatever the order of their properties", () => {
  const extension = { Arguments: { b: 1, a: 2 }, ConsulVersion: '', EnvoyVersion: '', Name: 'x', Required: true }
  const json = bareServiceJson({ ...NO_SERVICE, Proxy: { ...NO_PROXY, EnvoyExtensions: [extension] } })
  assert.match(
    json,
    /\[\{"Name":"x","Required":true,"Arguments":\{"a":2,"b":1\},"ConsulVersion":"","EnvoyVersion":""\}\]/,
  )
})

const decoder = decoderOf(row, { snakeCase: ['NodeName', 'UseTLS'] })
const decode = (value: unknown) => decodeJson(Buffer.from(JSON.stringify(value)), decoder)

test('decodes missing and null values as zero, and drops empty sparse fields', () => {
  assert.deepEqual(decode({ Limits: { a: null }, Tags: [null], Limit: { Max: 0 }, Peer: '' }), {
    ...ZERO,
    Limits: { a: { Max: 0 } },
    Tags: [''],
  })
})

test('an alias counts only where the field has its default', () => {
  assert.deepEqual(decode({ NodeName: 'a', node_name: 'b', UseTLS: true, use_tls: false }), {
    ...ZERO,
    NodeName: 'a',
    UseTLS: false,
  })
})

test('decoding errors name the Go types', () => {
  assert.throws(() => decode({ Limits: [] }), {
    message: 'json: cannot unmarshal array into Go struct field Row.Limits of type map[string]structs.Limit',
  })
  assert.throws(() => decode({ Internal: 'x' }), { message: 'json: unknown field "Internal"' })
})

const NO_CODE_GENERATION = '--disallow-code-generation-from-strings'

if (!process.execArgv.includes(NO_CODE_GENERATION)) {
  test('the tests of this file also pass where code generation is disallowed', async () => {
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [NO_CODE_GENERATION, '--test-reporter=tap', import.meta.filename],
      { env: { ...process.env, NODE_TEST_CONTEXT: undefined } },
    )
    assert.match(stdout, /^# pass [1-9]/m)
  })
}
