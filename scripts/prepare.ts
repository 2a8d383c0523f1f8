/**
 * npm's `prepare` script. In a checkout it builds the web UI, and the CLI bundles for faster startup. When the package
 * is installed as a git dependency, npm packs the checkout afterwards, so it runs the full build.
 */
import { existsSync, renameSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { buildUi } from './build-ui.ts'
import { buildCommand } from './command.ts'

const ROOT = resolve(import.meta.dirname, '..')

/** npm sets this variable while it prepares a git dependency. */
const isDependency = process.env._PACOTE_NO_PREPARE_ !== undefined

if (isDependency) await import('./build.ts')
else {
  await buildUi(join(ROOT, 'dist/ui'))
  // Build in a new folder and swap it in, because commands may be running.
  const [built, fresh, former] = ['', '-new', '-old'].map((end) => join(ROOT, `.cache/command${end}`)) as [
    string,
    string,
    string,
  ]
  for (const path of [fresh, former]) rmSync(path, { recursive: true, force: true })
  await buildCommand(fresh, { inCheckout: true })
  if (existsSync(built)) renameSync(built, former)
  renameSync(fresh, built)
  rmSync(former, { recursive: true, force: true })
}
