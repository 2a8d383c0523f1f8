/** The list of skips that CI accepts: `.ci/allowed-skips.json`. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Skip } from './results.ts'
import { ROOT } from './tiers.ts'

export const ALLOWED_SKIPS = '.ci/allowed-skips.json'

export interface AllowedSkip {
  /** The skip reason, exactly as the test states it. */
  reason: string
  /** Why CI cannot run these tests, or not on every machine. */
  why: string
  files: string[]
}

export function readAllowedSkips(): AllowedSkip[] {
  return JSON.parse(readFileSync(join(ROOT, ALLOWED_SKIPS), 'utf8'))
}

export function isAllowed({ file, reason }: Skip, allowed: readonly AllowedSkip[]): boolean {
  return allowed.some((entry) => entry.reason === reason && entry.files.includes(file))
}
