/** The durable record of a take-over, from which an interrupted one goes on, and by which it is undone. */
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { codeOf } from '../../base/errno.ts'
import { makeFoldersDurably, writeFileDurably } from '../../host/disk/files.ts'
import { syncFolder } from '../../host/process/platform/files.ts'
import type { TakeOverRecord } from './facts.ts'
import { RECORDS } from './paths.ts'

const recordFile = (unit: string) => join(RECORDS, unit, 'record.json')

export function readRecord(unit: string): TakeOverRecord | undefined {
  try {
    return JSON.parse(readFileSync(recordFile(unit), 'utf8'))
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw new Error(`cannot read ${recordFile(unit)}`, { cause: error })
  }
}

export function allRecords(): TakeOverRecord[] {
  return (attempt(() => readdirSync(RECORDS)) ?? []).flatMap((unit) => attempt(() => readRecord(unit)) ?? [])
}

export async function writeRecord(record: TakeOverRecord): Promise<void> {
  const { unit } = record.plan
  await makeFoldersDurably(join(RECORDS, unit), 0o700)
  await writeFileDurably(recordFile(unit), Buffer.from(`${JSON.stringify(record, null, 2)}\n`))
}

/** Keeps the unit as Consul had it, for the operator. The take-over itself never changes the unit's own files. */
export function saveUnit(unit: string, text: string): Promise<void> {
  return writeFileDurably(join(RECORDS, unit, 'unit.txt'), Buffer.from(text))
}

export async function removeRecord(unit: string): Promise<void> {
  rmSync(recordFile(unit), { force: true })
  await syncFolder(join(RECORDS, unit))
}
