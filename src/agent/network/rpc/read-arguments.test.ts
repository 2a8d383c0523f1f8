import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { CHECKS_MAX, NESTING_MAX, TEXT_BYTES_MAX } from '../../../base/limits/table.ts'
import { type Authorizer, allowAll } from '../../../core/acl/authorizer.ts'
import { storedNesting } from '../../../core/store/catalog/stored-nesting.ts'
import { sampleCheck, sampleService } from '../../../core/store/testing/samples.ts'
import type { Command } from '../../../model/command.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import { encodeWith, Reader } from '../../../wire/msgpack/msgpack.ts'
import { METHOD_CODECS, methodCodec } from '../../../wire/rpc/methods.ts'
import { CallReader, encodeCall } from '../../../wire/rpc/rpc.ts'
import type { Codec, Shape } from '../../../wire/schema.ts'
import { untyped } from '../../../wire/schema.ts'
import { emptyEntry } from '../../../wire/structs/config-entry.ts'
import { argumentBytesMax } from './argument-limits.ts'
import { readArguments } from './read-arguments.ts'

const DENY_ALL: Authorizer = { allowed: () => false, all: false }
const authorize = async (token: string) => (token === 'writer' ? allowAll : DENY_ALL)

async function read(method: Method, args: object, codec = methodCodec(method)!.args, store = makeCluster().store) {
  const bytes = encodeWith((w) => codec.write(w, args as never))
  return readArguments(method, methodCodec(method)!.args, new Reader(bytes), {
    authorize,
    nextTick: setImmediate,
    storedNesting: (request) => store.read((txn) => storedNesting(txn, request)),
  })
}

const nested = (levels: number): unknown => (levels === 0 ? 1 : { a: nested(levels - 1) })

test('free-form values, unknown fields and embedded entries have one nesting limit', async () => {
  const { Service } = sampleService('n', 'web')
  const requests = (a: unknown): [Method, object][] => [
    ['Catalog.Register', { Service: { ...Service, Proxy: { ...Service.Proxy, Config: { a } } } }],
    ['Catalog.Register', { Service: { ...Service, others: { a } } }],
    ['ConfigEntry.Apply', { Entry: { ...emptyEntry('proxy-defaults', 'global'), Config: { a } } }],
    ['ACL.AuthMethodSet', { AuthMethod: { Config: { a } } }],
    ['ConnectCA.ConfigurationSet', { Config: { Config: { a } } }],
  ]
  for (const [method, args] of requests(nested(NESTING_MAX))) await read(method, args)
  for (const [method, args] of requests(nested(NESTING_MAX + 1)))
    await assert.rejects(read(method, args), /limited to 128 levels of nesting/, method)
})

test('a registration may be nested as deeply as its stored service or defaults, and no deeper', async () => {
  const { Service: plain } = sampleService('n', 'web')
  const withConfig = (levels: number) => ({ Config: { a: nested(levels) } })
  const withExtension = (levels: number) => ({
    EnvoyExtensions: [
      { Name: 'e', Required: false, Arguments: { a: nested(levels) }, ConsulVersion: '', EnvoyVersion: '' },
    ],
  })
  const registration = (proxy: object) => ({
    Datacenter: 'dc1',
    Node: 'n',
    Address: '127.0.0.1',
    Service: { ...plain, Proxy: { ...plain.Proxy, ...proxy } },
  })
  const entry = (kind: 'proxy-defaults' | 'service-defaults', name: string, fields: object) => ({
    type: 'ConfigEntry',
    body: { Op: 'upsert', Entry: { ...emptyEntry(kind, name), ...fields } },
  })
  for (const [stored, proxy] of [
    [entry('proxy-defaults', 'global', withConfig(990)), withConfig],
    [entry('service-defaults', 'web', withExtension(990)), withExtension],
    [{ type: 'Register', body: registration(withConfig(990)) }, withConfig],
  ] as const) {
    const { apply, store } = makeCluster()
    const register = (levels: number) => read('Catalog.Register', registration(proxy(levels)), undefined, store)
    await assert.rejects(register(990), /limited to 128 levels of nesting; flatten/)
    assert.notEqual(apply(stored as Command).result.kind, 'failed')
    assert.partialDeepStrictEqual(await register(990), { Node: 'n' })
    await assert.rejects(register(991), /limited to 128 levels of nesting/)
  }
})

test('a large write is decoded only for a token that may write', async () => {
  const Checks = Array(CHECKS_MAX).fill(sampleCheck('n', 'c'))
  const Entry = { ...emptyEntry('service-intentions', 'web'), Sources: Array(20_000).fill({ Name: 'a' }) }
  const requests: [Method, object][] = [
    ['Catalog.Register', { Checks }],
    ['ConfigEntry.Apply', { Entry }],
  ]
  for (const [method, args] of requests) {
    await assert.rejects(read(method, args), { code: 'permission-denied' })
    assert.partialDeepStrictEqual(await read(method, { ...args, Token: 'writer' }), { Token: 'writer' })
  }
  const tooMany = { Checks: Array(8).fill(Checks).flat(), Token: 'writer' }
  await assert.rejects(read('Catalog.Register', tooMany), /Catalog.Register are limited to 565536 values/)
})

test('long strings and wide maps are limited, and less so for a token that may write', async () => {
  const keys = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, n) => [`k${n}`, '']))
  const Token = 'writer'
  await read('Catalog.ListNodes', { NodeMetaFilters: keys(4000) })
  await assert.rejects(
    read('Catalog.ListNodes', { Token, NodeMetaFilters: keys(17_000) }),
    /16384 keys beyond the first 64/,
  )
  await assert.rejects(read('KVS.Get', keys(17_000), untyped as never), /16384 keys/)
  await assert.rejects(read('Catalog.Register', { NodeMeta: keys(17_000) }), { code: 'permission-denied' })
  await read('Catalog.Register', { Token, NodeMeta: keys(30_000) })
  await assert.rejects(read('Catalog.Register', { Token, NodeMeta: keys(40_000) }), /32768 keys/)

  const longest = 'a'.repeat(TEXT_BYTES_MAX)
  await read('Catalog.Register', { Token, Node: longest, Address: longest })
  await assert.rejects(read('Catalog.Register', { Node: longest, Address: longest }), { code: 'permission-denied' })
  await assert.rejects(read('Catalog.Register', { Token, Node: `${longest}a` }), /2097152 bytes per string/)
  await read('Catalog.Register', { Token, Node: '\udcff'.repeat(TEXT_BYTES_MAX / 4) })
  await assert.rejects(read('Catalog.Register', { Token, Node: '\udcff'.repeat(1 << 20) }), /bytes per string/)
  await read('ACL.PolicySet', { Token, Policy: { Rules: longest.repeat(3) } })
  await read('KVS.Get', { Key: 'a'.repeat(1 << 20) })
  await assert.rejects(read('KVS.Get', { Key: '\udcff'.repeat(1 << 20) }), /2097152 bytes of text/)
})

/** For each list that the shape has, a value in which only that one is set. */
function* withList(shape: Shape, items: unknown[]): Generator<unknown> {
  if (shape.kind === 'list') yield items
  else if (shape.kind === 'pointer') yield* withList(shape.to, items)
  else if (shape.kind === 'struct')
    for (const [name, field] of Object.entries(shape.fields))
      for (const value of withList(field, items)) yield { [name]: value }
}

test('every list of every method is bounded for a caller without permissions, and so is an unknown field', async () => {
  const items = Array(70_000).fill(null)
  let lists = 0
  for (const [method, { args }] of Object.entries(METHOD_CODECS)) {
    if (args.shape.kind !== 'struct') continue
    for (const value of [...withList(args.shape, items), { Unknown: items }]) {
      lists += 1
      const reading = read(method as Method, value as object, untyped as never)
      await assert.rejects(reading, /limited to 65536 values|Permission denied/, method)
    }
  }
  assert.ok(lists > 100)
})

test('a large config entry is decoded over many ticks', async () => {
  const Routes = Array(8000).fill({ Match: { HTTP: { PathExact: '/a' } } })
  const { args: codec } = methodCodec('ConfigEntry.Apply')!
  const Entry = { ...emptyEntry('service-router', 'web'), Routes }
  const bytes = encodeWith((w) => codec.write(w, { Op: 'upsert', Token: 'writer', Entry }))
  let ticks = 0
  const largeWrites = { authorize, nextTick: async () => void ticks++, storedNesting: () => 0 }
  const args = await readArguments('ConfigEntry.Apply', codec as never, new Reader(bytes), largeWrites)
  assert.deepEqual(args, codec.read(new Reader(bytes)))
  assert.ok(ticks >= 10, `${ticks} ticks`)
})

test('the parts of huge arguments are joined in time slices', async () => {
  let ticks = 0
  const nextTick = async () => void ticks++
  const codec = methodCodec('KVS.Apply')!.args as Codec<Args<Method>>
  const Value = Buffer.alloc(20 << 20, 'abcdefg')
  const bytes = encodeCall(1, 'KVS.Apply', (w) => codec.write(w, { DirEnt: { Key: 'a', Value } } as never))
  const reader = new CallReader()
  const chunks = Array.from({ length: 21 }, (_, n) => bytes.subarray(n << 20, (n + 1) << 20))
  const { body, joining } = chunks.flatMap((chunk) => reader.push(chunk))[0]!
  const args = await readArguments('KVS.Apply', codec, body, { authorize, nextTick, storedNesting: () => 0 }, joining)
  assert.ok(Value.equals((args as Args<'KVS.Apply'>).DirEnt.Value!))
  assert.ok(ticks > 1, `${ticks} ticks`)
})

test('a batch read may name 600,000 IDs, if its token may read ACLs', async () => {
  const ids = Array(600_000).fill('00000000-0000-4000-8000-000000000001')
  const fields = {
    'ACL.TokenBatchRead': 'AccessorIDs',
    'ACL.PolicyBatchRead': 'PolicyIDs',
    'ACL.RoleBatchRead': 'RoleIDs',
  }
  for (const [method, field] of Object.entries(fields) as [Method, string][]) {
    assert.ok(argumentBytesMax({ ServiceMethod: method, Seq: 1 }) > ids.length * 39)
    assert.equal(Reflect.get(await read(method, { [field]: ids, Token: 'writer' }), field).length, ids.length)
    await assert.rejects(read(method, { [field]: ids.slice(0, 70_000) }), { code: 'permission-denied' })
  }
})
