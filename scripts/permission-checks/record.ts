/** Reads the record that watch.ts writes. */
import { readFileSync } from 'node:fs'
import { findChecks, type PermissionCheck } from './find.ts'
import { cannotRefuse } from './unreachable.ts'

export interface RecordedCheck extends PermissionCheck {
  /** The test files in which it has refused. */
  tests: string[]
}

/** @returns every permission check of the source that can refuse */
export function readRecord(root: string, path: string): RecordedCheck[] {
  const lines = new Set(readFileSync(path, 'utf8').match(/.+/g))
  const rows = [...lines].map((line) => line.split('\t') as [id: string, test: string])
  const byId = Map.groupBy(rows, ([id]) => id)
  return [...findChecks(root).values()].flatMap(({ checks }) =>
    checks
      .filter((check) => !cannotRefuse(check))
      .map((check) => ({ ...check, tests: byId.get(check.id)?.map(([, test]) => test) ?? [] })),
  )
}
