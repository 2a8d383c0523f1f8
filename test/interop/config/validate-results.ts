/**
 * What `consul validate` of the real Consul 1.16.4 makes of a directory: its exit code, and which configuration keys it
 * complains of or warns of. The binary is asked where REAL_CONSUL_1_16 names it; otherwise its recorded answers count
 * (testdata/config-1.16.4.json, written anew with RECORD=1).
 */
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CONFIG_SHAPE } from '../../../src/agent/config/keys.ts'
import { RENAMED } from '../../../src/agent/config/older-names.ts'
import type { Shape } from '../../../src/agent/config/shapes.ts'
import { runCommand } from '../../support/process.ts'
import type { ConfigCase } from './cases.ts'

export interface Answer {
  code: number
  /** In the order of their names. */
  keys: string[]
}

const RECORDED = join(import.meta.dirname, '../testdata/config-1.16.4.json')
const TIMEOUT_MS = 60_000
const real = process.env.REAL_CONSUL_1_16
const recording = process.env.RECORD === '1' && real !== undefined
const recorded = (recording ? {} : JSON.parse(readFileSync(RECORDED, 'utf8'))) as Record<string, Answer>

/** @returns undefined for a directory that it was never asked about */
export async function realAnswer(one: ConfigCase, args: string[]): Promise<Answer | undefined> {
  const id = createHash('sha256')
    .update(JSON.stringify([one.files, one.flags]))
    .digest('hex')
    .slice(0, 16)
  if (real === undefined) return recorded[id]
  const { code, stdout, stderr } = await runCommand(['validate', ...args], { command: real, timeoutMs: TIMEOUT_MS })
  const answer = { code, keys: keysIn(stdout + stderr) }
  recorded[id] = answer
  return answer
}

/** After all have been asked. */
export function keepAnswers(): void {
  if (!recording) return
  const lines = Object.entries(recorded)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([id, answer]) => `  ${JSON.stringify(id)}: ${JSON.stringify(answer)}`)
  writeFileSync(RECORDED, `{\n${lines.join(',\n')}\n}\n`)
}

/** Names of keys that are no everyday words. */
const KNOWN = new Set(namesOf(CONFIG_SHAPE, '').filter((key) => /[._]/.test(key)))

function namesOf(shape: Shape, path: string): string[] {
  if (typeof shape !== 'object' || shape.kind !== 'struct' || path === 'service' || path === 'check') return [path]
  return [...shape.fields].flatMap(([name, of]) => namesOf(of, path === '' ? name : `${path}.${name}`))
}

export function keysIn(text: string): string[] {
  const words =
    text
      .toLowerCase()
      .replaceAll('-', '_')
      .match(/[a-z][a-z0-9_]*(?:\.[a-z0-9_]+)*/g) ?? []
  // Older names stand for the newer ones: either command may speak of either.
  return [
    ...new Set(
      words.filter((word) => KNOWN.has(word) && !word.startsWith('audit')).map((word) => RENAMED.get(word) ?? word),
    ),
  ].sort()
}
