/**
 * Test fixture: the data directory of a Consul 1.8.7 server (stored as base64 files by name). It has a snapshot at
 * index 39 and later entries: keys, including a large one, a lock, a config entry, tokens, and a service with a check.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'

export const STORED = {
  nodeId: '',
  first: 21,
  last: 68,
  snapshot: 39,
  token: '11111111-2222-3333-4444-555555555555',
  snapshotName: '',
}

type Files = Record<string, string>
const load = (name: string) =>
  JSON.parse(
    brotliDecompressSync(readFileSync(new URL(`testdata/${name}.json.br`, import.meta.url))).toString(),
  ) as Files

const files = load('consul-1.8.7')
STORED.nodeId = Buffer.from(files['node-id']!, 'base64').toString()
STORED.snapshotName = Object.keys(files)
  .find((name) => name.endsWith('/state.bin'))!
  .split('/')[2]!

/** @param from the 1.8.7 fixture, or a 1.16.4 one with a two-segment WAL (entries 77 to 149) and a snapshot at 136 */
export function unpackConsulData(folder: string, from: 'consul-1.8.7' | 'wal-1.16.4' = 'consul-1.8.7'): void {
  for (const [name, content] of Object.entries(from === 'consul-1.8.7' ? files : load(from))) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), Buffer.from(content, 'base64'), { mode: 0o600 })
  }
}
