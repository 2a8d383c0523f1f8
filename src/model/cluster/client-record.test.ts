/** A client agent's record is read whole, whichever release wrote it, and no content of the file stops the agent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import { type ClientRecord, parseClientRecord } from './client-record.ts'
import { parseIdentity } from './identity.ts'

const IDS = { ClusterID: '0123456789abcdef', DataID: 'fedcba9876543210' }
const RECORD: ClientRecord = {
  ...IDS,
  Servers: ['10.0.0.1:8301', '[fd00::1]:8301'],
  ServerNames: ['s1', 's2'],
  JoinList: 'a1b2',
  KnownAddresses: ['10.0.0.9:8301'],
  Rivals: ['1111111111111111'],
  Superseded: ['2222222222222222'],
  Former: { ClusterID: '1111111111111111', DataID: '', Servers: ['10.0.0.2:8301'], Quorum: 2 },
}

test('a record is read as it was written, and release 0.5.0 finds its IDs in it', () => {
  assert.deepEqual(parseClientRecord(JSON.stringify(RECORD)), RECORD)
  assert.deepEqual(parseIdentity(JSON.stringify(RECORD)).ClusterID, IDS.ClusterID)
})

test('the file of release 0.5.0 has the IDs, and no join list', () => {
  const empty = { Servers: [], ServerNames: [], KnownAddresses: [], Rivals: [], Superseded: [], Former: undefined }
  assert.deepEqual(parseClientRecord(`${JSON.stringify(IDS)}\n`), { ...IDS, ...empty, JoinList: undefined })
})

test('any content yields a record with usable addresses', async () => {
  const field = fc.constantFrom(...Object.keys(RECORD))
  const value = fc.oneof(fc.jsonValue(), fc.array(fc.constantFrom('a:1', ':', '10.0.0.1:0', '10.0.0.1:99999', '')))
  const damaged = fc.tuple(field, value).map(([name, content]) => JSON.stringify({ ...RECORD, [name]: content }))
  const isUsable = (text: string) => {
    const record = parseClientRecord(text)
    assert.deepEqual(parseClientRecord(JSON.stringify(record)), record)
    for (const { port } of record.Servers.map(splitHostPort)) assert.ok(port > 0 && port < 65_536)
  }
  await fc.assert(fc.property(fc.oneof(damaged, fc.json(), fc.string()), isUsable), {
    seed: Number(process.env.FUZZ_SEED ?? 1),
  })
})
