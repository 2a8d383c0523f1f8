/** Builds packages into a folder, and the files that accompany them. */
import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Kind } from './kinds.ts'
import { licences } from './licences.ts'
import { MANIFEST, type Platform } from './platforms.ts'
import { buildAssets, buildProgram } from './program.ts'

export interface Artifact {
  /** Its name in the output folder. */
  file: string
  kind: Kind['name'] | 'npm'
  /** Absent for the npm package. */
  platform?: Platform
}

export async function* buildPackages(
  platforms: readonly Platform[],
  kinds: readonly Kind[],
  out: string,
): AsyncGenerator<Artifact> {
  const wanted = platforms.filter((platform) => kinds.some((kind) => kind.isFor(platform)))
  if (wanted.length === 0) return
  const work = mkdtempSync(join(tmpdir(), 'proconsul-package-'))
  try {
    const assets = await buildAssets(work)
    for (const platform of wanted) {
      const program = buildProgram(platform, assets, work)
      for (const kind of kinds.filter((each) => each.isFor(platform)))
        yield { file: await kind.pack(platform, program, out), kind: kind.name, platform }
    }
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

/** @returns the file's name, which starts like those of the packages */
export function writeBeside(out: string, suffix: string, content: string): string {
  const file = `proconsul_${MANIFEST.version}_${suffix}`
  writeFileSync(join(out, file), content)
  return file
}

export async function writeLicences(out: string): Promise<string> {
  return writeBeside(out, 'LICENCES.txt', await licences())
}

export function writeSums(out: string, files: readonly string[]): string {
  return writeBeside(out, 'SHA256SUMS', files.map((file) => `${sumOf(join(out, file))}  ${file}\n`).join(''))
}

export function sumOf(path: string): string {
  return createHash('sha256').update(readFileSync(path)).digest('hex')
}
