import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import type { Rows } from '../../core/store/engine/rows.ts'
import { TABLE_NAMES } from '../../core/store/engine/tables.ts'
import { makeStore as store } from '../../core/store/store.ts'
import { sampleEntry } from '../../core/store/testing/samples.ts'
import { CONFIG_KINDS } from '../../model/config-entries/config-entry.ts'
import { Writer } from '../msgpack/msgpack.ts'
import { ChunkAssembler, type PendingChunk } from '../raft/chunking.ts'
import { stateOf } from './newer-version.testing.ts'
import { encodeState, readState, SnapshotError } from './snapshot.ts'
import { decodeMeta, encodeMeta, snapshotId } from './snapshot-meta.ts'
import { boundaries, load, NEWER, REAL, records, sampleRows, snapshot } from './states.testing.ts'

suite('an encoded state', () => {
  test('of a Consul server re-encodes record for record', () => {
    const state = REAL['state.bin']!
    const { rows, summary } = load([state])
    assert.equal(summary.lastIndex, 250)
    const again = Buffer.concat([...encodeState(snapshot(rows), summary.lastIndex, summary.pending, false)])
    const want = records(state)
    const got = records(again)
    assert.equal(got.length, want.length)
    // Go encodes maps in random order, so compare records by value and length.
    for (let i = 0; i < want.length; i++) assert.deepEqual(got[i], want[i])
    assert.equal(again.length, state.length)
  })

  test('of Consul 1.16.4, with config entries of all kinds and virtual IPs, round-trips', () => {
    const { rows, summary } = load([NEWER['state.bin']!])
    const { rows: again } = load(encodeState(snapshot(rows), summary.lastIndex, summary.pending))
    assert.deepEqual(contents(again), contents(rows))
    const kinds = new Set(rows.read((txn) => [...txn.prefix('config-entries', '')]).map(({ Kind }) => Kind as string))
    // The fixture lacks these kinds.
    const absent = ['terminating-gateway', 'inline-certificate', 'file-system-certificate']
    assert.deepEqual([...kinds].sort(), CONFIG_KINDS.filter((kind) => !absent.includes(kind)).sort())
    assert.ok(rows.read((txn) => [...txn.prefix('service-virtual-ips', '')]).length > 3)
    // Intentions are derived from their config entries.
    assert.ok(rows.read((txn) => [...txn.prefix('intentions', '')]).every(({ fromEntry }) => fromEntry))
  })

  test('of Consul 1.22, which stores named ports without `Port`, gets the default port', () => {
    const Ports = [
      { Name: 'grpc', Port: 9090, Default: false },
      { Name: 'http', Port: 8080, Default: true },
    ]
    const Service = { ID: 'web', Service: 'web', Port: 0n, Ports: Ports.map((p) => ({ ...p, Port: BigInt(p.Port) })) }
    const { rows, summary } = load([stateOf([{ type: 0, value: { Node: 'n', Address: '10.0.0.1', Service } }])])
    assert.deepEqual(summary.unknown, [])
    for (const loaded of [rows, load(encodeState(snapshot(rows), 1, [])).rows]) {
      const [row] = loaded.read((txn) => [...txn.prefix('services', '')])
      assert.deepEqual([row!.Service.Port, row!.Service.Ports], [8080, Ports])
    }
  })

  test('of Consul 1.11 or 1.12, whose virtual IPs name no peer, keeps each with its service', () => {
    const stored = ['db', 'web'].map((Name, i) => ({
      type: 32,
      value: { Service: { Name }, IP: String.fromCharCode(0, 0, 0, i + 1) },
    }))
    const { rows, summary } = load([stateOf(stored)])
    assert.deepEqual(summary.unknown, [])
    const found = rows.read((txn) => [...txn.prefix('service-virtual-ips', '')])
    assert.deepEqual(
      found.map(({ Service, IP }) => [Service, IP?.at(-1)]),
      [
        [{ ServiceName: { Name: 'db' }, Peer: '' }, 1],
        [{ ServiceName: { Name: 'web' }, Peer: '' }, 2],
      ],
    )
  })

  test('round-trips every table, the table indexes and pending chunks', () => {
    const rows = sampleRows()
    const pending: PendingChunk[] = [
      { operation: 2n ** 63n, sequence: 1, count: 3, term: 4, data: Uint8Array.of(1, 2) },
      { operation: 2n ** 63n, sequence: 2, count: 3, term: 4, data: Uint8Array.of(3) },
    ]
    const { rows: read, summary } = load(encodeState(snapshot(rows), 77, pending))
    assert.deepEqual(summary, { lastIndex: 77, pending, unknown: [] })
    assert.deepEqual(contents(read), contents(rows))
    assert.ok(contents(read)['session-checks']!.length > 0)
  })

  test('stores local and per-peer table indexes as Consul 1.16 does', () => {
    const rows = memoryRows()
    const peers = store(rows)
    peers.apply(5, { type: 'Register', body: { Node: 'n', Address: '10.0.0.1' } })
    peers.apply(6, { type: 'Register', body: { Node: 'n', Address: '10.9.0.1', PeerName: 'West' } })
    const state = Buffer.concat([...encodeState(snapshot(rows), 6)])
    const indexRecords = records(state).filter(({ type }) => type === 16)
    assert.deepEqual(
      indexRecords.map(({ value }) => value),
      [
        { Key: 'node.n', Value: 5n },
        { Key: 'nodes', Value: 6n },
        { Key: 'peer.~:nodes', Value: 5n },
        { Key: 'peer.West:node.n', Value: 6n },
        { Key: 'peer.West:nodes', Value: 6n },
      ],
    )
    const { rows: again } = load([state])
    // Read indexes are derived from commits, and are not stored.
    assert.deepEqual(contents(again), { ...contents(rows), 'read-indexes': [] })
    // Consul writes them sorted by key.
    const w = new Writer()
    const indexes = {
      nodes: 9,
      'peer.~:node.n': 5,
      'peer.~:nodes': 5,
      'peer.~:service.web': 4,
      'peer.~:services': 4,
      services: 9,
    }
    for (const [Key, Value] of Object.entries(indexes)) {
      w.byte(16)
      w.mapHeader(2)
      w.text('Key')
      w.text(Key)
      w.text('Value')
      w.int(Value)
    }
    const { rows: read } = load([...encodeState(snapshot(memoryRows()), 9), w.take()])
    assert.deepEqual(
      contents(read).index?.map((row) => Object.values(row as object)),
      [
        ['node.n', 5],
        ['nodes', 5],
        ['service.web', 4],
        ['services', 4],
      ],
    )
  })

  test('decodes the same however it is split into chunks', async () => {
    const state = Buffer.concat([...encodeState(snapshot(sampleRows()), 5)])
    const want = contents(load([state]).rows)
    assert.deepEqual(contents(load(Array.from(state, (byte) => Uint8Array.of(byte))).rows), want)
    const cuts = fc.array(fc.nat(state.length), { maxLength: 12 })
    await fc.assert(
      fc.property(cuts, (at) => {
        const edges = [0, ...at.sort((a, b) => a - b), state.length]
        const parts = edges.slice(1).map((edge, i) => new Uint8Array(state.subarray(edges[i], edge)))
        assert.deepEqual(contents(load(parts).rows), want)
      }),
      { numRuns: 30 },
    )
  })

  test('is written in chunks of about 64 KiB', () => {
    const rows = memoryRows()
    rows.write((txn) => {
      for (let i = 0; i < 3000; i++) txn.put('kvs', sampleEntry(`k${i}`, { Value: new Uint8Array(100) }))
    })
    const chunks = [...encodeState(snapshot(rows), 1)]
    assert.ok(chunks.length > 5)
    for (const chunk of chunks) assert.ok(chunk.length < 66_000)
  })

  test('that is empty consists of the header and an empty chunking state', () => {
    const state = Buffer.concat([...encodeState(snapshot(memoryRows()), 0)])
    assert.equal(state.toString('hex'), `81a9${hex('LastIndex')}00` + `1d81a8${hex('ChunkMap')}80`)
  })

  test('is rejected if truncated inside a record', () => {
    const state = Buffer.concat([...encodeState(snapshot(sampleRows()), 5)])
    const edges = boundaries(state)
    for (const [n, end] of edges.entries()) {
      load([state.subarray(0, end)])
      // The records between the header and this one are left out, since loading them for each byte takes quadratic
      // time.
      const [header, start] = n === 0 ? [[], 0] : [[state.subarray(0, edges[0])], edges[n - 1]!]
      for (let cut = n === 0 ? 0 : start + 1; cut < end; cut++) {
        assert.throws(() => load([...header, state.subarray(start, cut)]), SnapshotError, `at ${cut}`)
      }
    }
  })

  test('with a malformed record is rejected, with its type and offset', () => {
    const state = Buffer.concat([...encodeState(snapshot(memoryRows()), 0)])
    const bad = Buffer.concat([state, Buffer.from([17, 0xa1, 0x61])])
    assert.throws(() => load([bad]), {
      message: `snapshot: record of type 17 at byte ${state.length + 1}: msgpack: a map was expected, not 0xa1 at byte ${state.length + 1}`,
    })
  })

  test('with random or mutated bytes causes only SnapshotError', async () => {
    const state = Buffer.concat([...encodeState(snapshot(sampleRows()), 5)])
    const attempt = (bytes: Uint8Array) => {
      try {
        load([bytes])
      } catch (error) {
        assert.ok(error instanceof SnapshotError, String(error))
      }
    }
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (noise) => attempt(Buffer.concat([state.subarray(0, 12), noise]))),
    )
    await fc.assert(
      fc.property(fc.nat(state.length - 1), fc.nat(255), (at, value) => {
        const bad = new Uint8Array(state)
        bad[at] = value
        attempt(bad)
      }),
      { numRuns: 500 },
    )
  })

  test('is read from a stream', async () => {
    async function* stream() {
      yield* encodeState(snapshot(sampleRows()), 9)
    }
    const rows = memoryRows()
    const replacement = rows.replace()
    await readState(stream(), replacement.txn)
    replacement.commit()
    assert.deepEqual(contents(rows), contents(sampleRows()))
  })
})

test('a chunked command survives a snapshot between its chunks', () => {
  const before = new ChunkAssembler()
  before.add(3, { operation: 9n, sequence: 0, count: 2 }, Uint8Array.of(1))
  const { summary } = load(encodeState(snapshot(memoryRows()), 1, before.pending()))
  const after = new ChunkAssembler()
  after.restore(summary.pending)
  assert.deepEqual(after.add(3, { operation: 9n, sequence: 1, count: 2 }, Uint8Array.of(2)), Uint8Array.of(1, 2))
})

suite('snapshot metadata', () => {
  test('of a Consul archive is decoded', () => {
    const meta = decodeMeta(REAL['meta.json']!)
    assert.equal(meta.id, '4-250-1795352308871')
    assert.deepEqual(
      [meta.index, meta.term, meta.configurationIndex, meta.size],
      [250, 4, 1, REAL['state.bin']!.length],
    )
    assert.deepEqual(meta.configuration.servers[0], {
      id: '9b9fd2e0-50ef-5070-a285-1a667dd7dfcc',
      address: '127.0.1.1:8300',
      suffrage: 'voter',
    })
  })

  test('is encoded exactly as Consul does', () => {
    const meta = decodeMeta(REAL['meta.json']!)
    assert.equal(
      Buffer.from(encodeMeta(meta, meta.id, meta.size)).toString(),
      Buffer.from(REAL['meta.json']!).toString(),
    )
  })

  test('names the snapshot by term, index and time', () => {
    const meta = decodeMeta(REAL['meta.json']!)
    assert.equal(snapshotId(meta, 1795352308871.9), meta.id)
  })

  test('is rejected if invalid', async () => {
    const good = JSON.parse(Buffer.from(REAL['meta.json']!).toString())
    const bad = [
      { Version: 0 },
      { Index: -1 },
      { Term: 'x' },
      { Configuration: null },
      { Configuration: { Servers: [1] } },
    ]
    for (const change of bad)
      assert.throws(() => decodeMeta(Buffer.from(JSON.stringify({ ...good, ...change }))), SnapshotError)
    await fc.assert(fc.property(fc.json(), (text) => assert.throws(() => decodeMeta(Buffer.from(text)), SnapshotError)))
    await fc.assert(fc.property(fc.uint8Array(), (noise) => assert.throws(() => decodeMeta(noise), SnapshotError)))
  })
})

function contents(rows: Rows): Record<string, unknown[]> {
  return rows.read((txn) => Object.fromEntries(TABLE_NAMES.map((table) => [table, [...txn.prefix(table, '')]])))
}

function hex(text: string): string {
  const w = new Writer()
  w.append(Buffer.from(text))
  return Buffer.from(w.take()).toString('hex')
}
