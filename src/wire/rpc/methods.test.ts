/** Round-trips RPC requests and responses recorded from Consul byte for byte, and tests malformed input. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { drain } from '../../base/slices.ts'
import type { Method } from '../../model/rpc.ts'
import { decodeInSlices, encodeInSlices, encodeWith, MsgpackError, type Writer } from '../msgpack/msgpack.ts'
import { matchesVector, vectorFile, vectors } from '../testdata/vectors.ts'
import { isService, METHOD_CODECS, methodCodec } from './methods.ts'
import { CallReader, encodeCall, encodeErrorResponse, encodeResponse, ResponseReader, unknownMethod } from './rpc.ts'

interface Exchange {
  name: string
  request: string
  response: string
  requestHeader: { Seq: number; ServiceMethod: string }
  requestBody: unknown
  responseHeader: { Error: string }
  responseBody: unknown
}

const all = vectors('rpc') as unknown as Exchange[]
const supported = all.filter(({ requestHeader }) => methodCodec(requestHeader.ServiceMethod) !== undefined)

/** Go writes map entries in random order, so only messages without multi-entry maps can be compared byte for byte. */
function hasMap(value: unknown): boolean {
  return /"(NodeMeta|Meta|Services|TaggedAddresses|ServiceMeta|ServiceTaggedAddresses|Header|Config)":\{("[^"]*":.*?,")/.test(
    JSON.stringify(value),
  )
}

/** The recordings are from Consul 1.8, and these messages have changed since: only the common fields are compared. */
const CHANGED = /^(ACL\.(BootstrapTokens|ReplicationStatus|TokenList|AuthMethodList|TokenRead)|ConnectCA\.Sign)\b/

function sharedWith(read: unknown, expected: unknown): unknown {
  if (Array.isArray(expected) && Array.isArray(read)) return expected.map((each, i) => sharedWith(read[i], each))
  if (typeof expected !== 'object' || expected === null || typeof read !== 'object' || read === null) return expected
  if (Object.keys(expected).some((name) => name.startsWith('$'))) return expected
  const known = Object.entries(expected).filter(([name]) => name in read)
  return Object.fromEntries(known.map(([name, value]) => [name, sharedWith((read as never)[name], value)]))
}

test('recorded Consul requests and responses decode to the expected values and re-encode identically', () => {
  assert.ok(supported.length > 40, `only ${supported.length} exchanges are of methods that we have`)
  let rewritten = 0
  for (const vector of supported) {
    const codec = methodCodec(vector.requestHeader.ServiceMethod)!
    const request = vectorFile('rpc', vector.request)
    const [call] = new CallReader().push(request)
    assert.deepEqual(call!.header, vector.requestHeader)
    const args = codec.args.read(call!.body)
    if (CHANGED.test(vector.name)) {
      assert.ok(matchesVector(args, sharedWith(args, vector.requestBody)), `${vector.name}: request`)
      const [response] = new ResponseReader().push(vectorFile('rpc', vector.response))
      if (response!.header.Error !== '') continue
      const reply = codec.reply.read(response!.body)
      assert.ok(matchesVector(reply, sharedWith(reply, vector.responseBody)), `${vector.name}: reply`)
      continue
    }
    if (isRaw(vector.requestBody)) {
      const { Seq, ServiceMethod } = vector.requestHeader
      const reencoded = encodeCall(Seq, ServiceMethod, (w) => codec.args.write(w, args))
      // Re-encoding fills in an entry's empty `Kind`.
      const kindBytes = JSON.stringify(vector.requestBody).includes('"Kind":""') ? 'service-defaults'.length : 0
      assert.equal(reencoded.length, request.length + kindBytes, `${vector.name}: request`)
      assert.deepEqual(codec.args.read(new CallReader().push(reencoded)[0]!.body), args)
      rewritten++
    } else {
      assert.ok(
        matchesVector(args, vector.requestBody),
        `${vector.name}: request reads as ${JSON.stringify(args, bigints)}`,
      )
    }
    if (!isRaw(vector.requestBody) && !hasMap(vector.requestBody)) {
      const { Seq, ServiceMethod } = vector.requestHeader
      const reencoded = encodeCall(Seq, ServiceMethod, (w) => codec.args.write(w, args))
      assert.deepEqual(Buffer.from(reencoded), Buffer.from(request), `${vector.name}: request`)
      rewritten++
    }

    const response = vectorFile('rpc', vector.response)
    const [decoded] = new ResponseReader().push(response)
    const { Error: error, Seq, ServiceMethod } = decoded!.header
    assert.equal(error, vector.responseHeader.Error)
    if (error !== '') {
      assert.deepEqual(Buffer.from(encodeErrorResponse(Seq, ServiceMethod, error)), Buffer.from(response), vector.name)
      continue
    }
    const inSlices = drain(decodeInSlices(decoded!.body.from(decoded!.body.at), codec.reply.read, 1))
    const reply = codec.reply.read(decoded!.body)
    assert.deepEqual(inSlices, reply, `${vector.name}: in slices`)
    const write = (w: Writer) => codec.reply.write(w, reply)
    assert.deepEqual(Buffer.from(drain(encodeInSlices(write, 1))), Buffer.from(encodeWith(write)), vector.name)
    if (isRaw(vector.responseBody)) {
      const reencoded = drain(encodeResponse(Seq, ServiceMethod, (w) => codec.reply.write(w, reply)))
      assert.equal(reencoded.length, response.length, `${vector.name}: reply`)
      assert.deepEqual(codec.reply.read(new ResponseReader().push(reencoded)[0]!.body), reply)
      rewritten++
      continue
    }
    assert.ok(
      matchesVector(reply, withoutNilChecks(vector.responseBody)),
      `${vector.name}: reply reads as ${JSON.stringify(reply, bigints)}`,
    )
    if (hasMap(vector.responseBody)) continue
    const reencoded = drain(encodeResponse(Seq, ServiceMethod, (w) => codec.reply.write(w, reply)))
    assert.deepEqual(Buffer.from(reencoded), Buffer.from(response), `${vector.name}: reply`)
    rewritten++
  }
  assert.ok(rewritten > 50, `only ${rewritten} messages could be compared byte by byte`)
})

/** Proconsul decodes an instance's nil checks as an empty list. */
function withoutNilChecks(body: unknown): unknown {
  return JSON.parse(JSON.stringify(body).replaceAll('"Checks":null,"Node"', '"Checks":[],"Node"'))
}

function bigints(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value
}

test('requests are reassembled from any chunking', async () => {
  const codec = METHOD_CODECS['KVS.Get']
  const calls = [1, 2, 3].map((seq) =>
    encodeCall(seq, 'KVS.Get', (w) => codec.args.write(w, { Key: 'k'.repeat(seq * 100), MinQueryIndex: seq })),
  )
  const stream = Buffer.concat(calls)
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1 }), (sizes) => {
      const reader = new CallReader()
      const seen: [number, string, number | undefined][] = []
      for (let at = 0, i = 0; at < stream.length; i++) {
        const size = sizes[i % sizes.length]!
        for (const { header, body } of reader.push(stream.subarray(at, at + size))) {
          const args = codec.args.read(body)
          seen.push([header.Seq, args.Key, args.MinQueryIndex])
        }
        at += size
      }
      assert.deepEqual(seen, [
        [1, 'k'.repeat(100), 1],
        [2, 'k'.repeat(200), 2],
        [3, 'k'.repeat(300), 3],
      ])
      assert.ok(reader.atBoundary)
    }),
    { numRuns: 50 },
  )
})

test('a nil body is the zero value, and an oversized header is rejected', () => {
  const nilBody = encodeCall(7, 'Status.Ping', (w) => w.nil())
  const [call] = new CallReader().push(nilBody)
  assert.deepEqual(METHOD_CODECS['Status.Ping'].args.read(call!.body), {})
  assert.throws(() => new CallReader().push(encodeCall(1, 'x'.repeat(5000), (w) => w.nil())), MsgpackError)
})

test('unknown methods get the errors of net/rpc', () => {
  assert.equal(unknownMethod('KVS.Nope', isService), "rpc: can't find method KVS.Nope")
  assert.equal(unknownMethod('Nope.Get', isService), "rpc: can't find service Nope.Get")
  assert.equal(unknownMethod('Nope', isService), 'rpc: service/method request ill-formed: Nope')
  assert.equal(methodCodec('toString'), undefined)
})

test('arbitrary bytes throw only MsgpackError', async () => {
  const names = Object.keys(METHOD_CODECS) as Method[]
  await fc.assert(
    fc.property(fc.constantFrom(...names), fc.uint8Array({ maxLength: 200 }), (name, bytes) => {
      const header = encodeCall(1, name, (w) => w.append(bytes))
      try {
        for (const { header: found, body } of new CallReader().push(header)) {
          methodCodec(found.ServiceMethod)?.args.read(body)
        }
        for (const { body } of new ResponseReader().push(bytes)) methodCodec(name)!.reply.read(body)
      } catch (error) {
        assert.ok(error instanceof MsgpackError, String(error))
      }
    }),
    { numRuns: 2000 },
  )
})

test('corrupted Consul requests throw only MsgpackError', async () => {
  const files = supported.map((vector) => vectorFile('rpc', vector.request))
  await fc.assert(
    fc.property(
      fc.constantFrom(...files),
      fc.array(fc.tuple(fc.nat(400), fc.nat(255)), { maxLength: 4 }),
      (file, damage) => {
        const bytes = new Uint8Array(file)
        for (const [at, value] of damage) bytes[at % bytes.length] = value
        try {
          for (const { header, body } of new CallReader().push(bytes)) {
            methodCodec(header.ServiceMethod)?.args.read(body)
          }
        } catch (error) {
          assert.ok(error instanceof MsgpackError, String(error))
        }
      },
    ),
    { numRuns: 1000 },
  )
})

/** A body that is a nested encoding inside one raw string (docs/internals/msgpack.md). */
function isRaw(body: unknown): boolean {
  return typeof body === 'object' && body !== null && '$bytesOf' in body
}

test('Intention.List tells `Legacy: false` from a request without the field, which gets legacy rows', () => {
  const { args } = METHOD_CODECS['Intention.List']
  for (const Legacy of [false, true, undefined]) {
    const request = Legacy === undefined ? {} : { Legacy }
    const [call] = new CallReader().push(encodeCall(1, 'Intention.List', (w) => args.write(w, request)))
    assert.equal(args.read(call!.body).Legacy, Legacy)
  }
})
