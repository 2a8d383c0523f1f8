/** Helpers for testing backups without a cluster: a snapshot archive, and settings from a configuration block. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { silentLog } from '../../../base/logging/log.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { setSystemMetadata } from '../../../core/store/system-metadata.ts'
import { nodeHost } from '../../../host/node.ts'
import { IDENTITY_KEY } from '../../../model/cluster/identity.ts'
import { writeArchive } from '../../../wire/archive/archive.ts'
import { encodeState } from '../../../wire/archive/snapshot.ts'
import { dirEntry } from '../../../wire/structs/kv.ts'
import { buildBackup } from '../../config/blocks/backup.ts'
import type { Settings } from '../../config/input/settings.ts'
import { type BackupDeps, openBackups } from './take.ts'

export const chunksOf = (...chunks: Uint8Array[]): AsyncIterable<Uint8Array> => Readable.from(chunks)

/** A valid archive whose state has a value of that many random bytes. @param DataID "" for none */
export function anArchive(size = 1_000, DataID = 'a'.repeat(16)): Promise<Buffer> {
  const servers = [{ id: 'server', address: '127.0.0.1:8300', suffrage: 'voter' } as const]
  const meta = { index: 7, term: 1, configuration: { servers }, configurationIndex: 1 }
  const { txn } = memoryRows().replace()
  txn.put('kvs', { ...dirEntry.zero(), Key: 'random', Value: randomBytes(size) })
  if (DataID !== '') setSystemMetadata(txn, 1, IDENTITY_KEY, JSON.stringify({ DataID }))
  const state = Buffer.concat([...encodeState(txn, meta.index)])
  return buffer(writeArchive({ meta, size: state.length, state: chunksOf(state), now: 0 }))
}

export function settingsOf(block: Settings) {
  const problems: string[] = []
  const settings = buildBackup(block, 'snapshot_agent', problems)
  assert.deepEqual(problems, [])
  return settings
}

/** @returns a function that takes the next backup */
export function backupsFor(block: Settings, archive: Buffer, overrides: Partial<BackupDeps> = {}) {
  const take = openBackups({
    host: nodeHost(silentLog),
    log: silentLog,
    env: {},
    signal: new AbortController().signal,
    settings: settingsOf(block),
    snapshot: async () => ({ index: 7, archive: chunksOf(archive) }),
    ...overrides,
  })
  let previousId: string | undefined
  return async () => {
    const outcome = await take({ previousId, prune: true })
    previousId = outcome.saved?.ID ?? previousId
    return outcome
  }
}
