/** Test fixtures: states written by Consul servers, and a sample with rows in every table. */
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { memoryRows } from '../../core/store/engine/memory.ts'
import type { ReadTxn, Rows, TableName } from '../../core/store/engine/rows.ts'
import { setTableIndex } from '../../core/store/engine/table-indexes.ts'
import { putSession } from '../../core/store/kv/session.ts'
import { putConfigEntry } from '../../core/store/mesh/config-entry.ts'
import { sampleConfigEntries, sampleMeshRows } from '../../core/store/testing/mesh-samples.ts'
import { samplePeeringRows } from '../../core/store/testing/peering-samples.ts'
import { sampleCheck, sampleEntry, sampleNode, sampleService, sampleSession } from '../../core/store/testing/samples.ts'
import { Reader } from '../msgpack/msgpack.ts'
import { StateReader, type StateSummary } from './snapshot.ts'

const SESSION = '5ff4f2ea-6e3a-4a8b-9a0b-57b6a8f9a4d1'

/** The files of a Consul 1.8.7 snapshot, with all record types except the legacy ones. */
export const REAL = archived('snapshot-a')
/** The files of a Consul 1.16.4 snapshot. */
export const NEWER = archived('snapshot-1.16.4')
/** The files of a snapshot of a secured, peered cluster. */
export const PEERED = archived('snapshot-peered')

function archived(name: string): Record<string, Uint8Array> {
  return untar(gunzipSync(readFileSync(new URL(`testdata/${name}.tar.gz`, import.meta.url))))
}

export function sampleRows(): Rows {
  const rows = memoryRows()
  rows.write((txn) => {
    for (const name of ['n1', 'N2', 'n2-b']) {
      txn.put('nodes', sampleNode(name, { Meta: { rack: name }, CreateIndex: 3, ModifyIndex: 9 }))
      txn.put('services', sampleService(name, 'web', 'web-1'))
      txn.put('services', sampleService(name, 'db'))
      txn.put('checks', sampleCheck(name, 'serfHealth'))
      txn.put('checks', sampleCheck(name, 'alive', { ServiceID: 'db', ServiceName: 'db', Output: '\udcff\udc80' }))
      txn.put('coordinates', {
        Node: name,
        Segment: '',
        Coord: { Vec: [1e-9, -2], Error: 1, Adjustment: 0, Height: 1 },
      })
    }
    putSession(txn, sampleSession(SESSION, 'n1', { NodeChecks: ['serfHealth'], LockDelay: 15e9 }))
    txn.put('kvs', sampleEntry('a', { Value: new Uint8Array(), Flags: 2n ** 64n - 1n, Session: SESSION, LockIndex: 2 }))
    txn.put('kvs', sampleEntry('b/\u00e9\udc80', { Value: new Uint8Array(300).fill(7), ModifyIndex: 44 }))
    txn.put('kvs', sampleEntry('c'))
    txn.put('tombstones', { Key: 'gone', Index: 43 })
    txn.put('autopilot', {
      CleanupDeadServers: true,
      LastContactThreshold: 2e8,
      MaxTrailingLogs: 250,
      MinQuorum: 0,
      ServerStabilizationTime: 1e10,
      RedundancyZoneTag: '',
      DisableUpgradeMigration: false,
      UpgradeVersionTag: '',
      CreateIndex: 5,
      ModifyIndex: 5,
    })
    txn.put('federation-states', {
      Datacenter: 'dc1',
      MeshGateways: null,
      UpdatedAt: { seconds: 1_795_352_308, nanos: 309_029_232, offsetMin: null, offsetSec: 0 },
      PrimaryModifyIndex: 8,
      CreateIndex: 7,
      ModifyIndex: 8,
    })
    for (const [table, list] of Object.entries({ ...sampleMeshRows(), ...samplePeeringRows() })) {
      // These tables are filled by `putConfigEntry` below, as they are on restore.
      if (table !== 'gateway-services' && table !== 'config-entries')
        for (const row of list) txn.put(table as TableName, row)
    }
    for (const entry of sampleConfigEntries()) putConfigEntry(txn, entry.ModifyIndex, entry)
    const imported = sampleService('n1', 'web')
    txn.put('imported-nodes', sampleNode('n1', { PeerName: 'West' }))
    txn.put('imported-services', { ...imported, Service: { ...imported.Service, PeerName: 'West' } })
    txn.put('imported-checks', sampleCheck('n1', 'serfHealth', { PeerName: 'West' }))
    setTableIndex(txn, 'kvs', 44)
    setTableIndex(txn, 'service.web', 9)
  })
  return rows
}

export function load(chunks: Iterable<Uint8Array>): { rows: Rows; summary: StateSummary } {
  const rows = memoryRows()
  const replacement = rows.replace()
  const reader = new StateReader(replacement.txn)
  for (const chunk of chunks) reader.push(chunk)
  const summary = reader.finish()
  replacement.commit()
  return { rows, summary }
}

export function snapshot(rows: Rows): ReadTxn {
  return rows.snapshot()
}

/** Each record's type, value and length; the header first. */
export function records(state: Uint8Array): { type: number | undefined; value: unknown; length: number }[] {
  const edges = boundaries(state)
  return edges.map((edge, i) => {
    const from = edges[i - 1] ?? 0
    const value = new Reader(state, i === 0 ? 0 : from + 1)
    const type = i === 0 ? undefined : state[from]
    // The chunking state has integer keys, which an untyped map cannot hold.
    return { type, value: type === 29 ? undefined : value.any(), length: edge - from }
  })
}

/** The end offsets of the header and of each record. */
export function boundaries(state: Uint8Array): number[] {
  const reader = new Reader(state)
  const out: number[] = []
  for (let at = 0; at < state.length; at = reader.at) {
    reader.at = out.length === 0 ? at : at + 1
    reader.skip()
    out.push(reader.at)
  }
  return out
}

export function untar(tar: Uint8Array): Record<string, Uint8Array> {
  const out: Record<string, Uint8Array> = {}
  for (let at = 0; tar[at] !== 0;) {
    const field = (from: number, to: number) =>
      Buffer.from(tar.subarray(at + from, at + to))
        .toString()
        .replace(/\0.*/s, '')
    const size = Number.parseInt(field(124, 136), 8)
    out[field(0, 100)] = tar.subarray(at + 512, at + 512 + size)
    at += 512 + Math.ceil(size / 512) * 512
  }
  return out
}
