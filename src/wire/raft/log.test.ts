import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { ENTRY_TYPES, type Entry, type EntryType, type Suffrage } from '../../core/raft/messages.ts'
import { MsgpackError } from '../msgpack/msgpack.ts'
import { vectorFile } from '../testdata/vectors.ts'
import {
  CorruptEntry,
  decodeConfiguration,
  decodeEntry,
  decodeLogState,
  encodeConfiguration,
  encodeEntry,
  encodePeers,
} from './log.ts'

const bytes = fc.uint8Array({ maxLength: 300 })
const counter = fc.nat({ max: Number.MAX_SAFE_INTEGER })
const entries: fc.Arbitrary<Entry> = fc.record(
  {
    index: counter,
    term: counter,
    type: fc.constantFrom(...(Object.keys(ENTRY_TYPES) as EntryType[])),
    data: bytes,
    extensions: fc.option(bytes),
  },
  { noNullPrototype: true },
)

suite('log entries on disk', () => {
  test('round-trip', async () => {
    await fc.assert(
      fc.property(entries, (entry) => assert.deepEqual(decodeEntry(entry.index, plain(encodeEntry(entry))), entry)),
    )
  })

  test('a flipped bit, truncation or a wrong index is detected', () => {
    const entry: Entry = {
      index: 7,
      term: 3,
      type: 'command',
      data: Uint8Array.of(1, 2, 3),
      extensions: Uint8Array.of(9),
    }
    const good = plain(encodeEntry(entry))
    for (let bit = 0; bit < good.length * 8; bit++) {
      const bad = good.slice()
      bad[bit >> 3]! ^= 1 << (bit & 7)
      assert.throws(() => decodeEntry(7, bad), CorruptEntry, `bit ${bit}`)
    }
    for (let end = 0; end < good.length; end++) assert.throws(() => decodeEntry(7, good.subarray(0, end)), CorruptEntry)
    assert.throws(() => decodeEntry(8, good), /header has index 7/)
  })

  test('random bytes are rejected as corrupt', async () => {
    await fc.assert(fc.property(bytes, (noise) => assert.throws(() => decodeEntry(1, noise), CorruptEntry)))
  })
})

suite('the log state of data directory formats 1 and 2', () => {
  const FLOOR =
    '020000004a157e59000000000000144000000000000010400000000000007042000000000000224000000000000080420000' +
    '000000001c4031302e302e302e313a38333030ff'

  test('decodes, even with an address that is not UTF-8', () => {
    assert.deepEqual(decodeLogState(Buffer.from(FLOOR, 'hex')), {
      first: 5,
      last: 4,
      hardState: { term: 2 ** 40, votedTerm: 9, votedFor: '10.0.0.1:8300\udcff', floor: { index: 2 ** 41, term: 7 } },
    })
  })

  test('decodes in its first format', () => {
    const bytes = Buffer.from(
      '01000000c8b04f8a000000000000f03f00000000000022400000000000000040000000000000f03f613a31',
      'hex',
    )
    assert.deepEqual(decodeLogState(bytes), {
      first: 1,
      last: 9,
      hardState: { term: 2, votedTerm: 1, votedFor: 'a:1', floor: null },
    })
  })

  test('a flipped bit or truncation is detected', () => {
    const good = plain(Buffer.from(FLOOR, 'hex'))
    for (let bit = 0; bit < good.length * 8; bit++) {
      const bad = good.slice()
      bad[bit >> 3]! ^= 1 << (bit & 7)
      assert.throws(() => decodeLogState(bad), CorruptEntry)
    }
    for (let end = 0; end < good.length; end++) assert.throws(() => decodeLogState(good.subarray(0, end)), CorruptEntry)
  })
})

suite('Raft configurations', () => {
  test('round-trip', async () => {
    const suffrage = fc.constantFrom<Suffrage>('voter', 'nonvoter', 'staging')
    const server = fc.record({ id: fc.string(), address: fc.string(), suffrage }, { noNullPrototype: true })
    await fc.assert(
      fc.property(fc.array(server), (servers) => {
        assert.deepEqual(decodeConfiguration(encodeConfiguration({ servers })), { servers })
      }),
    )
  })

  test("match hashicorp/raft's encoding", () => {
    const golden = vectorFile('raft', 'lib-configuration.bin')
    const configuration = decodeConfiguration(golden)
    assert.ok(configuration.servers.length > 0)
    assert.equal(hex(encodeConfiguration(configuration)), hex(golden))
  })

  test('list only voters in the legacy form', () => {
    const servers = [
      { id: 'a', address: '127.0.0.1:1', suffrage: 'voter' as const },
      { id: 'b', address: '127.0.0.1:2', suffrage: 'nonvoter' as const },
    ]
    assert.equal(hex(encodePeers({ servers })), `91ab${hex(Buffer.from('127.0.0.1:1'))}`)
  })

  test('random bytes cause only MsgpackError', async () => {
    await fc.assert(
      fc.property(bytes, (noise) => {
        try {
          decodeConfiguration(noise)
        } catch (error) {
          assert.ok(error instanceof MsgpackError, String(error))
        }
      }),
    )
  })
})

/** Converts a Buffer to a plain Uint8Array for strict comparison. */
function plain(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes)
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}
