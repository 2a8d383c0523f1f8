import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Flips a bit in the first occurrence of a text in a Raft log. @returns the corrupted file */
export function corruptLog(folder: string, text: string): string {
  for (const name of readdirSync(folder)) {
    const path = join(folder, name)
    const bytes = readFileSync(path)
    const at = bytes.indexOf(text)
    if (at < 0) continue
    bytes[at]! ^= 1
    writeFileSync(path, bytes)
    return path
  }
  throw new Error(`"${text}" is not in the log`)
}
