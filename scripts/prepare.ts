/**
 * npm's `prepare` script. In a checkout it builds the web UI, and the command for faster startup. When the package
 * is installed as a git dependency, npm packs the checkout afterwards, so it runs the full build.
 */
import { existsSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { isAbsolute, join, relative, resolve } from 'node:path'
import { buildUi } from './build-ui.ts'
import { buildCommand } from './command.ts'
import { instrumenting } from './permission-checks/instrument.ts'

const ROOT = resolve(import.meta.dirname, '..')

/** npm sets this variable while it prepares a git dependency. */
const isDependency = process.env._PACOTE_NO_PREPARE_ !== undefined

/** Left in the clone of a git dependency, because npm runs this script again when it packs the clone. */
const BUILT_MARKER = join(ROOT, '.built')

/** `prepack` has built the package. */
const isPacking = ['pack', 'publish'].includes(process.env.npm_command ?? '')

/**
 * What bin/consul needs in order to trust this Node.js without running it: its path and version, then its libraries.
 */
function describeRuntime(): string {
  const { sharedObjects } = process.report.getReport() as { sharedObjects: string[] }
  // macOS lists libraries that exist only in its shared cache.
  const libraries = sharedObjects.filter((path) => isAbsolute(path) && existsSync(path))
  return [`${relative(ROOT, process.execPath)} ${process.version}`, ...libraries, ''].join('\n')
}

if (isDependency) {
  await import('./build.ts')
  writeFileSync(BUILT_MARKER, '')
} else if (!isPacking && !existsSync(BUILT_MARKER)) {
  await buildUi(join(ROOT, 'dist/ui'))
  // Build in a new folder and swap it in, because commands may be running.
  const [built, fresh, former] = ['', '-new', '-old'].map((end) => join(ROOT, `.cache/command${end}`)) as [
    string,
    string,
    string,
  ]
  for (const path of [fresh, former]) rmSync(path, { recursive: true, force: true })
  // The gate records which permission checks refuse, also in the agents that its tests start.
  const plugins = process.env.PROCONSUL_TEST_REFUSALS ? [instrumenting(ROOT)] : []
  await buildCommand(fresh, { inCheckout: true, plugins })
  writeFileSync(join(fresh, 'runtime'), describeRuntime())
  if (existsSync(built)) renameSync(built, former)
  renameSync(fresh, built)
  rmSync(former, { recursive: true, force: true })
}
