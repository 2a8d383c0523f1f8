/** Recorded logs and the states that Consul derived from them. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'

export const RECORDED = join(import.meta.dirname, '../../testdata/log-1.16.4.json.br')

export interface Recorded {
  /** Each entry's index and base64-encoded command. */
  log: (readonly [number, string])[]
  /** The snapshot's `state.bin`, base64-encoded. */
  state: string
}

export function readRecorded(): Recorded[] {
  return JSON.parse(brotliDecompressSync(readFileSync(RECORDED)).toString()) as Recorded[]
}
