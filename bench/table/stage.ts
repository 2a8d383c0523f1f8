/** Builds the command as it is published, and caches the result by the content of its sources. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { CACHE } from '../load.ts'

export const ROOT = resolve(import.meta.dirname, '../..')
const SOURCES = ['bin/*', 'src/**/*.ts', 'scripts/*.ts', 'package.json', 'package-lock.json']

/**
 * Builds the command's bundles from this checkout, without the web UI and the libraries.
 * @returns the path of the command
 */
export async function stageCheckout(): Promise<string> {
  const parent = join(CACHE, 'staged')
  const folder = join(parent, hashOfSources())
  if (!existsSync(folder)) {
    console.error('building the command')
    const building = `${folder}.${process.pid}`
    rmSync(parent, { recursive: true, force: true })
    mkdirSync(building, { recursive: true })
    for (const name of ['bin', 'package.json']) cpSync(join(ROOT, name), join(building, name), { recursive: true })
    // For the pinned Node.js.
    symlinkSync(join(ROOT, 'node_modules'), join(building, 'node_modules'))
    const { buildCommand } = await import('../../scripts/command.ts')
    await buildCommand(join(building, 'dist/cli'))
    renameSync(building, folder)
  }
  return join(folder, 'bin/consul')
}

/**
 * Runs `npm run prepare` in a checkout, unless its sources are those of the last call.
 * @returns the path of its command
 */
export function prepareCheckout(root: string): string {
  // Any other build replaces this folder.
  const stamp = join(root, '.cache/command', `sources-${hashOfSources(root)}`)
  if (!existsSync(stamp)) {
    console.error('building the command')
    execFileSync('npm', ['run', '--silent', 'prepare'], { cwd: root, stdio: ['ignore', 'ignore', 'inherit'] })
    writeFileSync(stamp, '')
  }
  return join(root, 'bin/consul')
}

export function hashOfSources(root = ROOT): string {
  const hash = createHash('sha256').update(process.version)
  const files = globSync(SOURCES, { cwd: root }).filter((file) => !file.endsWith('.test.ts'))
  for (const file of files.sort()) hash.update(`${file}\0`).update(readFileSync(join(root, file)))
  return hash.digest('hex').slice(0, 16)
}
