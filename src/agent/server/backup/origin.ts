/** Reads a backup's origin from its archive, and encodes it as the note that a destination may keep with the file. */
import { attempt } from '../../../base/attempt.ts'
import type { Origin } from '../../../core/backup/origin.ts'
import { recordedIdentity } from '../../../core/store/identity.ts'
import { rootsAndConfig } from '../../../core/store/mesh/connect-ca.ts'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import type { Chunks } from '../../../host/backup/destination.ts'
import { BACKUP_RECORD_KEY, parseBackupRecord } from '../../../model/cluster/backup.ts'
import { readOutline } from '../../../wire/archive/outline.ts'

/** S3 allows 2 KB of metadata. */
const NOTED_SERVERS_MAX = 15

/** Reads the archive to its end, and rejects unless its checksums match. */
export async function readOrigin(archive: Chunks): Promise<Origin> {
  const { meta, rows } = await readOutline(archive)
  const { roots, config } = rootsAndConfig(rows)
  const root = roots.find(({ Active }) => Active)
  const trustDomain = config?.ClusterID ?? ''
  return {
    dataId: recordedIdentity(rows).DataID,
    index: meta.index,
    servers: meta.configuration.servers.map(({ id }) => id),
    trustDomain,
    signer: root === undefined ? '' : `${trustDomain} ${root.ID} ${root.SigningKeyID}`,
    schedule: String(parseBackupRecord(systemMetadata(rows, BACKUP_RECORD_KEY))?.Since ?? ''),
  }
}

export function noteOf(origin: Origin): string {
  const servers = origin.servers.slice(0, NOTED_SERVERS_MAX)
  return Buffer.from(JSON.stringify({ ...origin, servers })).toString('base64url')
}

/** @returns undefined if the note is missing or malformed */
export function parseNote(note = ''): Origin | undefined {
  const origin = attempt(() => JSON.parse(Buffer.from(note, 'base64url').toString()) as Origin | null)
  if (!origin || !Array.isArray(origin.servers) || typeof origin.index !== 'number') return undefined
  const { dataId, trustDomain, signer, schedule, servers } = origin
  const texts = [dataId, trustDomain, signer, schedule, ...servers]
  return texts.every((text) => typeof text === 'string') ? origin : undefined
}
