import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { COMMAND_NUMBERS, type Command, type CommandType, IGNORABLE } from '../../model/command.ts'
import type { ConfigEntryRequest } from '../../model/config-entries/config-entry.ts'
import { STORED_NESTING_MAX } from '../../model/request-limits.ts'
import { decodeJson, untypedMap } from '../json/decode.ts'
import { MsgpackError } from '../msgpack/msgpack.ts'
import { emptyEntry } from '../structs/config-entry.ts'
import { matchesVector, type Vector, vectorFile, vectors } from '../testdata/vectors.ts'
import { decodeCommand, encodeCommand } from './command.ts'

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')

/** A KV put from a Consul server's log. */
const KVS_SET = Buffer.from(
  '0284aa4461746163656e746572a3646331a6446972456e7487ab437265617465496e64657800a5466c616773cfffffffffffffffff' +
    'a34b6579a66170702f7a7aa94c6f636b496e64657800ab4d6f64696679496e64657800a753657373696f6ea0a556616c7565a3000102' +
    'a24f70a3736574a5546f6b656ea0',
  'hex',
)

suite('log commands', () => {
  test('a put preserves its 64-bit flags and binary value', () => {
    const command = decodeCommand(KVS_SET)
    assert.deepEqual(command, {
      type: 'KVS',
      body: {
        Datacenter: 'dc1',
        DirEnt: {
          CreateIndex: 0,
          Flags: 0xffff_ffff_ffff_ffffn,
          Key: 'app/zz',
          LockIndex: 0,
          ModifyIndex: 0,
          Session: '',
          Value: new Uint8Array([0, 1, 2]),
        },
        Op: 'set',
        Token: '',
      },
    })
    assert.equal(hex(encodeCommand(command)), hex(KVS_SET))
  })

  test('values at the maximum stored nesting depth round-trip', () => {
    const within = STORED_NESTING_MAX
    const body = Buffer.from(
      `{"a":${'{"b":'.repeat(within / 2)}${'['.repeat(within / 2)}1${']'.repeat(within / 2)}${'}'.repeat(within / 2)}}`,
    )
    const Config = decodeJson(body, untypedMap)!
    const Entry = { ...emptyEntry('proxy-defaults', 'global'), Config } as ConfigEntryRequest['Entry']
    const command: Command = { type: 'ConfigEntry', body: { Datacenter: 'dc1', Op: 'upsert', Token: '', Entry } }
    const { body: decoded } = decodeCommand(encodeCommand(command)) as { body: { Entry: { Config: unknown } } }
    assert.equal(JSON.stringify(decoded.Entry.Config), JSON.stringify(Config))
  })

  test('coordinate updates have the ignorable bit', () => {
    const command: Command = {
      type: 'CoordinateBatchUpdate',
      body: [{ Node: 'n1', Segment: '', Coord: { Vec: [1, 2.5], Error: 1.5, Adjustment: 0, Height: 1e-5 } }],
    }
    const data = encodeCommand(command)
    assert.equal(data[0], 0x86)
    assert.deepEqual(decodeCommand(data), command)
  })

  test("all command types are Consul's, with its numbers, or ignorable", () => {
    // From agent/structs/structs.go: the types that the 1.8.7 FSM applies, then those added since 1.9.
    const old = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 12, 13, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 30]
    const known = [...old, 31, 35, 36, 37, 38, 39, 40, 42, 43]
    assert.deepEqual(
      Object.values(COMMAND_NUMBERS).sort((a, b) => a - b),
      [...known, COMMAND_NUMBERS.KVHistory],
    )
    // Exactly the types that 1.8.7 marks as ignorable have that bit, and ours.
    const ignorable = new Set<CommandType>(['CoordinateBatchUpdate', 'ConnectCALeaf', 'KVHistory'])
    for (const [type, number] of Object.entries(COMMAND_NUMBERS) as [CommandType, number][]) {
      const emptyBody = type === 'CoordinateBatchUpdate' ? [] : undefined
      const [byte] = encodeCommand({ type, body: emptyBody } as unknown as Command)
      assert.equal(byte, number | (ignorable.has(type) ? IGNORABLE : 0), type)
    }
  })

  test('omitted fields round-trip as zero values', () => {
    const data = encodeCommand({ type: 'Deregister', body: { Node: 'n1' } })
    assert.deepEqual(decodeCommand(data), {
      type: 'Deregister',
      body: { CheckID: '', Datacenter: '', Node: 'n1', ServiceID: '', Token: '' },
    })
  })

  test('unknown types are preserved', () => {
    const data = Uint8Array.from([99 | 128, 0x81, 0xa1, 0x41, 0xc0])
    const command = decodeCommand(data)
    assert.deepEqual(command, { type: 'Opaque', number: 99, ignorable: true, data: data.subarray(1) })
    assert.equal(hex(encodeCommand(command)), hex(data))
  })

  test('a truncated command is rejected', () => {
    for (let end = 0; end < KVS_SET.length; end++)
      assert.throws(() => decodeCommand(KVS_SET.subarray(0, end)), { name: 'MsgpackError', reason: 'truncated' })
  })

  test('random bytes cause only MsgpackError', async () => {
    const interpreted = fc.constantFrom(...Object.values(COMMAND_NUMBERS))
    const property = fc.property(interpreted, fc.uint8Array({ maxLength: 200 }), (type, body) => {
      try {
        decodeCommand(Uint8Array.from([type, ...body]))
      } catch (error) {
        assert.ok(error instanceof MsgpackError, String(error))
      }
    })
    await fc.assert(property, { numRuns: 2000 })
  })

  test('a mutated command either decodes or throws MsgpackError', async () => {
    const property = fc.property(
      fc.array(fc.tuple(fc.nat(KVS_SET.length - 2), fc.nat(255)), { maxLength: 4 }),
      (edits) => {
        const data = Uint8Array.from(KVS_SET)
        for (const [at, value] of edits) data[at + 1] = value
        try {
          encodeCommand(decodeCommand(data))
        } catch (error) {
          assert.ok(error instanceof MsgpackError, String(error))
        }
      },
    )
    await fc.assert(property, { numRuns: 2000 })
  })

  const captured = vectors('fsm').filter(
    (v): v is Vector & { file: string } => typeof v.file === 'string' && typeof v.typeByte === 'number',
  )
  test('every captured log entry decodes to the expected value', () => {
    assert.ok(captured.length > 50)
    for (const vector of captured) {
      const data = vectorFile('fsm', vector.file)
      const command = decodeCommand(data)
      assert.ok(command.type !== 'Opaque', `${vector.name} has an unknown type`)
      const actual = command.type === 'ConfigEntry' ? unwrapped(command.body, vector.decoded) : command.body
      assert.ok(matchesVector(actual, vector.decoded), `${vector.name}: ${JSON.stringify(vector.decoded)}`)
    }
  })

  test('every captured log entry re-encodes to the same bytes', () => {
    for (const vector of captured) {
      const data = vectorFile('fsm', vector.file)
      assert.equal(hex(encodeCommand(decodeCommand(data))), hex(data), vector.name)
    }
  })
})

/** Converts a body to the vectors' format, which decodes the outer raw string but leaves a nested entry as bytes. */
function unwrapped(body: ConfigEntryRequest, decoded: unknown): unknown {
  const isNested = body.Entry.Kind === 'proxy-defaults'
  const [, shown] = (decoded as { $bytesOf: [string, { Entry: unknown }] }).$bytesOf
  return { $bytesOf: [body.Entry.Kind, isNested ? { ...body, Entry: shown.Entry } : body] }
}
